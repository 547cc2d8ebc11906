import Foundation
import Hummingbird
import LockstepShards
import ServiceLifecycle
import ShopActors

extension CartContents: ResponseEncodable {}
extension Stock: ResponseEncodable {}

extension Shop {
    private struct Shipment: Decodable {
        let quantity: UInt32
        let price: Decimal
    }

    private struct Checkout: Decodable {
        let card: String
    }

    /// Returns the routes. Any member answers for any cart, so a load balancer needs no sticky sessions.
    func router() -> Router<BasicRequestContext> {
        let router = Router()
        router.add(middleware: ErrorStatuses())

        router.get("items/:item") { _, context in try await items[context.item].stock() }
        router.post("items/:item") { request, context -> HTTPResponse.Status in
            let shipment = try await request.decode(as: Shipment.self, context: context)
            try await items[context.item].receive(shipment.quantity, at: shipment.price)
            return .noContent
        }

        router.get("carts/:cart") { _, context in try await carts[context.cart].contents() }
        router.get("carts/:cart/changes") { _, context in events(try await carts[context.cart].changes) }
        router.post("carts/:cart/items/:item") { _, context -> HTTPResponse.Status in
            try await carts[context.cart].add(context.item)
            return .noContent
        }
        router.post("carts/:cart/checkout") { request, context -> HTTPResponse.Status in
            let checkout = try await request.decode(as: Checkout.self, context: context)
            try await carts[context.cart].checkOut(card: checkout.card)
            return .accepted
        }
        #if Release2
            router.get("carts/:cart/gifts") { _, context in try await carts[context.cart].gifts() }
            router.post("carts/:cart/gifts/:item") { _, context -> HTTPResponse.Status in
                try await carts[context.cart].addGift(context.item)
                return .noContent
            }
        #endif

        router.get("revenue") { _, _ in ["revenue": try await till.revenue()] }
        router.get("ready") { _, _ -> HTTPResponse.Status in
            if let reason = await node.report().notReady { throw HTTPError(.serviceUnavailable, message: reason) }
            return .ok
        }
        return router
    }

    /// Returns a cart's changes as server-sent events. The response ends if the watcher has lagged, and must read the cart again.
    private func events(_ changes: Changes<CartChange>) -> Response {
        let body = ResponseBody { writer in
            for try await news in changes.cancelOnGracefulShutdown() {
                guard case .change(let change, _) = news else { break }
                let json = String(decoding: try JSONEncoder().encode(change), as: UTF8.self)
                try await writer.write(ByteBuffer(string: "data: \(json)\n\n"))
                if change == .expired { break }
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: [.contentType: "text/event-stream"], body: body)
    }
}

extension BasicRequestContext {
    fileprivate var cart: UUID { get throws { try parameters.require("cart", as: UUID.self) } }
    fileprivate var item: String { get throws { try parameters.require("item") } }
}

/// Turns the errors of the actors into status codes.
private struct ErrorStatuses: RouterMiddleware {
    typealias Context = BasicRequestContext

    func handle(_ request: Request, context: Context, next: (Request, Context) async throws -> Response) async throws
        -> Response
    {
        do {
            return try await next(request, context)
        } catch let error as CartError {
            throw HTTPError(.conflict, message: "\(error)")
        } catch let error as LockstepError {
            throw HTTPError(.serviceUnavailable, message: "\(error)")
        }
    }
}

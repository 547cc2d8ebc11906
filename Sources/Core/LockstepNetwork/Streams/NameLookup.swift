import Dispatch
import Glibc
import LockstepControlPlane
import LockstepFabric
import NIOCore
import NIOPosix
import Synchronization

/// Resolves the name of one host for one connection.
///
/// SwiftNIO's own resolver runs the lookups of an event loop one after another, so the name of a lost host, which may take
/// seconds to fail, would delay the names of the hosts that run. Here each name has its own thread, and at most one lookup.
final class NameLookup: Resolver, Sendable {
    typealias Resolve = @Sendable (NodeAddress) -> [SocketAddress]

    /// The connections that wait for each lookup in flight.
    private static let waiting = Mutex<[NodeAddress: [EventLoopPromise<[SocketAddress]>]]>([:])

    /// The last answer for each name. A node connects anew after each exclusion, and must return during an outage of the DNS too.
    private static let known = Mutex<[NodeAddress: [SocketAddress]]>([:])
    /// The most answers that are kept. The names of nodes that were replaced would pile up.
    private static let knownMax = 1024
    /// The time after which a connection takes the last answer. The lookup goes on, and serves the next connection.
    private static let timeout = TimeAmount.milliseconds(250)

    /// The addresses of the name; none if the name has never been resolved.
    let addresses: EventLoopFuture<[SocketAddress]>

    /// Starts a lookup, or joins the lookup of the same address that is in flight.
    ///
    /// - Parameter resolve: The blocking lookup; tests make it slow.
    init(_ address: NodeAddress, on loop: any EventLoop, resolve: @escaping Resolve = NameLookup.askSystem) {
        // The parser fails for a host name, which is no mistake.
        if let literal = try? SocketAddress(ipAddress: address.host, port: address.port) {
            addresses = loop.makeSucceededFuture([literal])
            return
        }
        let promise = loop.makePromise(of: [SocketAddress].self)
        addresses = promise.futureResult
        if let former = Self.known.withLock({ $0[address] }) {
            let alarm = loop.scheduleTask(in: Self.timeout) { promise.succeed(former) }
            addresses.whenComplete { _ in alarm.cancel() }
        }
        let isFirst = Self.waiting.withLock { waiting in
            waiting[address, default: []].append(promise)
            return waiting[address]?.count == 1
        }
        guard isFirst else { return }
        DispatchQueue(label: "lockstep-lookup").async {
            let found = Self.remember(resolve(address), for: address)
            for promise in Self.waiting.withLock({ $0.removeValue(forKey: address) }) ?? [] { promise.succeed(found) }
        }
    }

    /// Keeps an answer and returns it. Returns the last answer instead if the lookup has failed.
    private static func remember(_ answer: [SocketAddress], for address: NodeAddress) -> [SocketAddress] {
        known.withLock { known in
            guard !answer.isEmpty else { return known[address] ?? [] }
            if known[address] == nil, known.count == knownMax { known.remove(at: known.startIndex) }
            known[address] = answer
            return answer
        }
    }

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses.map { $0.filter { $0.protocol == .inet } }
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses.map { $0.filter { $0.protocol == .inet6 } }
    }

    /// Does nothing, because the system cannot cancel a lookup.
    func cancelQueries() {}

    static let askSystem: Resolve = { address in
        HostName.resolve(address.host, port: address.port) { entry in
            let bytes = UnsafeRawPointer(entry.ai_addr)
            switch entry.ai_family {
            case AF_INET: return bytes.map { SocketAddress($0.load(as: sockaddr_in.self), host: address.host) }
            case AF_INET6: return bytes.map { SocketAddress($0.load(as: sockaddr_in6.self), host: address.host) }
            default: return nil
            }
        }
    }
}

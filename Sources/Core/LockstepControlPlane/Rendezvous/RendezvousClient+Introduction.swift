import CLockstep
import Glibc
import LockstepFabric

extension RendezvousClient {
    typealias Link = Connection<RendezvousMessage>

    /// Goes through the handshake with the registrar, and introduces this node. Returns nil to try again in a moment.
    func introduce(over socket: any ControlSocket) throws -> Link? {
        let link = Link(socket, Handshake(as: .caller, at: request.place, key: request.key))
        // The kernel accepts connections for a stopped process too.
        switch try next(from: link, until: lockstep_monotonic_ns() + request.silenceNanoseconds) {
        case .proven:
            _ = link.send(.hello(request.hello(of: mesh.own)), with: try Descriptor(copying: request.region.descriptor))
            return link
        case .message(.reject(let code, let sentence), _): throw RendezvousError(code, sentence)
        default: return nil
        }
    }

    /// Waits for the next arrival from the registrar. Returns `.nothing` at `end`.
    func next(from link: Link, until end: Int64 = .max) throws -> Link.Arrival {
        while true {
            switch link.receive() {
            case .nothing:
                try checkOrders()
                // A registrar that closes first may have sent its reason, which is still to be read.
                if !link.flush(), let errno = link.sendError, errno != EPIPE, errno != ECONNRESET {
                    throw RendezvousError.system(call: "sendmsg", errno: errno)
                }
                guard try sayIfReady(over: link) else { return .end(nil) }
                guard lockstep_monotonic_ns() < end else { return .nothing }
                wait(for: link, until: min(request.deadline, link.retryAt, end))
            case _ where control.isCancelled:
                throw CancellationError()
            case .end(.otherVersion(let theirs)):
                throw RendezvousError.versionMismatch(ours: Int(ControlLimit.wireVersion), theirs: Int(theirs))
            case .end(.otherKey):
                throw RendezvousError(.otherKey, RendezvousError.otherKey(in: request.cluster, than: link.process))
            case let arrival:
                return arrival
            }
        }
    }
}

extension RendezvousError {
    /// Creates the error for a rejection.
    init(_ code: RejectCode, _ sentence: String) {
        self =
            switch code {
            case .nameTaken: .nameTaken(detail: sentence)
            case .expected: .mismatch(detail: sentence)
            case .otherUser: .otherUser(detail: sentence)
            case .otherKey: .otherKey(detail: sentence)
            case .version, .malformed, .cluster, .tooMany, .crossed, .refused, .revoked: .rejected(sentence)
            }
    }
}

import LockstepNetwork

@testable import Lockstep
@testable import LockstepControlPlane

extension StreamCaller {
    /// Connects without the name of a cluster.
    static func test(_ security: StreamSecurity = .plaintext) throws -> StreamCaller {
        StreamCaller(network: TCPNetwork(), security: security)
    }
}

extension StreamEndpoint {
    /// The next connection that comes in.
    func takeVisitor() async throws -> any StreamSocket { try await take(from: visitors) }

    /// The next connection that comes into one of the endpoint's queues.
    func take(from queue: StreamQueue) async throws -> any StreamSocket {
        while true {
            if let stream = queue.takeAll().first { return stream.socket }
            try await Task.sleep(for: .milliseconds(1))
        }
    }
}

extension StreamSocket {
    /// The next message, nil at the end.
    func next() async -> [UInt8]? {
        while true {
            switch receive() {
            case .message(let bytes, _): return bytes
            case .closed, .tooLong: return nil
            case .nothing: try? await Task.sleep(for: .milliseconds(1))
            }
        }
    }
}

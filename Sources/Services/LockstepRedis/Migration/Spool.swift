import DequeModule
import NIOCore
import Synchronization

/// Keeps the bytes of a socket in temporary files until they are read. A primary drops a replica that does not read, however busy that is.
final class Spool: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    /// The size after which a file ends. A file is freed when it has been read.
    private static let fileBytes = 64 << 20
    private static let unreadBytesMax = 64 << 30
    /// The longest silence of a primary, which is the default of `repl-timeout`.
    private static let silenceMax = Duration.seconds(60)

    private struct State {
        var files: Deque<DumpFile> = []
        /// The number of the first file's bytes that were read.
        var offset = 0
        var failure: (any Error)?

        var unreadBytes: Int { files.reduce(0) { $0 + $1.size } - offset }
    }

    private let state = Mutex(State())

    var unreadBytes: Int { state.withLock { $0.unreadBytes } }

    /// Waits for the next bytes. Throws after the last bytes of a connection that has ended.
    func read(atMost count: Int = .max) async throws -> [UInt8] {
        let deadline = ContinuousClock.now + Self.silenceMax
        while .now < deadline {
            if let bytes = try take(atMost: count) { return bytes }
            try await Task.sleep(for: .milliseconds(2))
        }
        throw MigrationError("The primary has been silent for a minute.", isOfLink: true)
    }

    private func take(atMost count: Int) throws -> [UInt8]? {
        try state.withLock { state in
            if state.files.count > 1, state.offset == state.files[0].size {
                state.files.removeFirst()
                state.offset = 0
            }
            guard let file = state.files.first, state.offset < file.size else {
                return try state.failure.map { throw $0 }
            }
            var range = (state.offset..<file.size).prefix(count)
            defer { state.offset = range.lowerBound }
            return try file.readChunk(of: &range)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Array(buffer: unwrapInboundIn(data))
        do {
            try state.withLock { state in
                if let failure = state.failure { throw failure }
                guard state.unreadBytes < Self.unreadBytesMax else {
                    throw MigrationError("The primary writes faster than the store. Import at a quieter time.")
                }
                if state.files.last.map({ $0.size >= Self.fileBytes }) != false { state.files.append(try .temporary()) }
                try state.files.last?.append(bytes)
            }
        } catch {
            end(because: error)
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) {
        end(because: MigrationError("The primary has closed the connection. Its log may say why.", isOfLink: true))
    }

    private func end(because error: any Error) { state.withLock { $0.failure = $0.failure ?? error } }
}

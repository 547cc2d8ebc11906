#if TLS
    import NIOCore
    import Testing

    @testable import LockstepNetwork

    @Suite("A TLS session on a socket that SwiftNIO has handed over", .timeLimit(.minutes(2)))
    struct TLSSessionTests {
        private let ends: StreamEnds

        init() throws { ends = try StreamEnds(.tls) }

        /// Returns the records that the caller's session makes.
        private func ciphertext(after operation: (MemoryChannel) -> Void) throws -> ByteBuffer {
            let session = ends.caller().tls
            return try #require(session?.take(after: operation).ciphertext)
        }

        /// Sends records unchanged, and returns the text that arrives before the session ends.
        private func textUntilTheEnd(of records: ByteBuffer) -> String {
            var records = records
            let wire = DirectSocket(ends.descriptors.caller)
            wire.send(&records)
            let socket = ends.called()
            var text = ""
            var bytes = ByteBuffer()
            while true {
                let arrival = socket.read(into: &bytes, upTo: 7)
                text += String(buffer: bytes)
                if arrival == .end { return text }
            }
        }

        @Test("A TLS session hides its plaintext, and a flipped bit ends the session")
        func protectsText() throws {
            var records = Array(try ciphertext { $0.encrypt(ByteBuffer(string: "a secret")) }.readableBytesView)
            #expect(!records.contains(Array("secret".utf8)))
            records[records.count / 2] ^= 1
            #expect(textUntilTheEnd(of: ByteBuffer(bytes: records)) == "")
        }

        @Test("Data that arrives in pieces, and together with the peer's TLS close, is still received")
        func receivesLastText() throws {
            let records = try ciphertext { session in
                session.encrypt(ByteBuffer(string: "last"))
                session.close(mode: .output, promise: nil)
            }
            #expect(textUntilTheEnd(of: records) == "last")
        }
    }
#endif

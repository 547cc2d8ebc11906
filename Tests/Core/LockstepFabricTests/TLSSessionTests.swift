#if TLS
    import NIOCore
    import Testing

    @testable import LockstepNetwork

    @Suite("A TLS session that two threads share")
    struct TLSSessionTests {
        private let client, server: TLSSession

        init() throws { (client, server) = try TLSSession.connectedPair(StreamEnds.tlsContext.get()) }

        /// Sends text as a poller does, into a socket with room for some bytes.
        private func send(_ text: String, to wire: inout ByteBuffer, room: Int = .max) -> Bool {
            var bytes = ByteBuffer(string: text)
            return client.send(&bytes) { wire.writeBytes($0.readBytes(length: min(room, $0.readableBytes)) ?? []) }
        }

        private func received(_ wire: ByteBuffer) -> String {
            var bytes = wire
            server.decrypt(&bytes)
            return String(buffer: bytes)
        }

        @Test("The rest of a partly written TLS record is sent before the next record")
        func keepsTheRestOfARecord() throws {
            var wire = ByteBuffer()
            #expect(!send("first", to: &wire, room: 7))
            #expect(received(wire) == "")
            let rest = try #require(client.take { $0.encrypt(ByteBuffer(string: ", second")) }.ciphertext)
            #expect(received(rest) == "first, second")
        }

        @Test("A poller's record does not overtake one that the connection's thread has yet to write")
        func doesNotOvertake() throws {
            var wire = try #require(client.take { $0.encrypt(ByteBuffer(string: "first")) }.ciphertext)
            #expect(!send(", too early", to: &wire))
            client.noteWritten()
            #expect(send(", second", to: &wire))
            #expect(received(wire) == "first, second")
        }

        @Test("A TLS session hides its plaintext, and a flipped bit ends the session")
        func protectsText() {
            var wire = ByteBuffer()
            #expect(send("a secret", to: &wire))
            #expect(!wire.readableBytesView.contains(Array("secret".utf8)))
            var changed = Array(wire.readableBytesView)
            changed[changed.count / 2] ^= 1
            #expect(received(ByteBuffer(bytes: changed)) == "")
            #expect(!server.isOpen)
        }

        @Test("Data that arrives together with the peer's TLS close is still received")
        func receivesLastText() throws {
            var wire = ByteBuffer()
            #expect(send("last", to: &wire))
            wire.writeImmutableBuffer(try #require(client.take { $0.close(mode: .output, promise: nil) }.ciphertext))
            #expect(received(wire) == "last")
            #expect(!server.isOpen)
        }
    }
#endif

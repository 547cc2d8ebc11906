import Glibc
import Testing

@_spi(RawGroups) @testable import Lockstep
@_spi(RawGroups) @testable import LockstepFixtures

/// A process that is stopped while it reads a raw message in the memory of its sender.
@Suite("A stopped receiver of raw messages", .onOwnThreads, .timeLimit(.minutes(2)))
struct StoppedReceiverTests {
    private static let messageBytes = 512

    @Test("A receiver stopped inside a message still reads the bytes that were sent")
    func readsTheMessageAsItWasSent() async throws {
        let cluster = "raw-\(getpid())"
        async let end: Void = expectTheSameBytes()
        async let a = Node.join(configuration(cluster, "a"))
        async let b = Node.join(configuration(cluster, "b"))
        let nodes = try await [a, b]
        async let firstGroup = nodes[0].hostRaw("bytes") { Reader() }
        async let secondGroup = nodes[1].hostRaw("bytes") { Reader() }
        let groups = try await [firstGroup, secondGroup]
        let child = try #require(nodes[0].membership.view.members.first { $0.name == "c" }).processID
        try await send(1, over: groups[0])
        _ = try await nodes[0].view { $0.members.count == 2 }
        // Each view would write in the memory of the view before the last.
        for number in 1...4 {
            let before = nodes[0].membership.view.number
            nodes[0].membership.requestView(in: before)
            _ = try await nodes[0].view { $0.number > before }
            for group in groups { for _ in 0..<10_000 { try await send(UInt8(number + 1), over: group) } }
        }
        #expect(kill(child, SIGCONT) == 0)
        await end
        await leave(nodes)
    }

    private func send(_ value: UInt8, over group: RawGroup<Reader>) async throws {
        try await group.post(byteCount: Self.messageBytes) { bytes in
            for offset in 0..<Self.messageBytes {
                bytes.storeBytes(of: value, toByteOffset: offset, as: UInt8.self)
            }
        }
    }

    private func expectTheSameBytes() async {
        await #expect(processExitsWith: .success) {
            let node = try await Node.join(configuration("raw-\(getppid())", "c"))
            _ = try await node.hostRaw("bytes") { Reader(stops: true) }
            // The receiver ends the process.
            try await Task.sleep(for: .seconds(50))
        }
    }
}

/// Reads the first message, and stops the process in the middle of that if it is to.
private struct Reader: RawReceiver {
    var stops = false

    func receive(_ message: RawMessage, _ bytes: RawSpan) {
        guard stops else { return }
        let before = sum(bytes)
        raise(SIGSTOP)
        _exit(sum(bytes) == before ? EXIT_SUCCESS : EXIT_FAILURE)
    }

    private func sum(_ bytes: RawSpan) -> Int {
        (0..<bytes.byteCount).reduce(0) { $0 + Int(bytes.unsafeLoad(fromByteOffset: $1, as: UInt8.self)) }
    }
}

private func configuration(_ cluster: String, _ name: String) -> NodeConfiguration {
    var configuration = NodeConfiguration(cluster: cluster, name: name, expecting: 3)
    configuration.failureTimeout = .seconds(2)
    return configuration
}

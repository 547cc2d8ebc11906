import Lockstep

/// The barrier at which all members wait for each other before each part of a measurement.
struct Meeting {
    private let node: Node
    private let memory: BenchmarkMemory
    /// The number of parts begun so far, the same on all members.
    private var part: UInt64 = 0

    init(_ node: Node, _ memory: BenchmarkMemory) {
        self.node = node
        self.memory = memory
    }

    /// Waits until all members are done with the previous part, and returns the number of the next. The poller keeps
    /// running meanwhile, because other members may need it.
    mutating func meet() async throws -> UInt64 {
        part += 1
        let part = part
        try await node.runOnPoller(with: memory) { words, _ in
            words.set(.arrived, part)
            words.wake(words.others)
        }
        while try await !node.runOnPoller(with: memory, { words, _ in words.all(.arrived, are: part) }) {
            try await Task.sleep(for: .milliseconds(1))
        }
        return part
    }
}

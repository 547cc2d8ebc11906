import Lockstep

/// Counts of a member's RDMA operations; zero on other fabrics.
struct WriteFigures: Codable, Equatable {
    var requests: UInt64 = 0
    var completions: UInt64 = 0

    static func + (first: WriteFigures, second: WriteFigures) -> WriteFigures {
        WriteFigures(
            requests: first.requests + second.requests, completions: first.completions + second.completions)
    }

    static func - (first: WriteFigures, second: WriteFigures) -> WriteFigures {
        WriteFigures(
            requests: first.requests - second.requests, completions: first.completions - second.completions)
    }
}

extension WriteFigures {
    /// Reads the counts of a node's RDMA operations since it joined.
    init(of node: Node) {
        guard let counts = node.membership.rdmaCounts else { return }
        requests = UInt64(counts.requests)
        completions = UInt64(counts.completions)
    }
}

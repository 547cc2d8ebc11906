import Glibc

/// The reason why a node could not join its cluster.
package enum RendezvousError: Error {
    /// A living process has joined under the same name.
    case nameTaken(detail: String)
    /// The processes run versions of Lockstep that do not understand each other.
    case versionMismatch(ours: Int, theirs: Int)
    /// The nodes do not agree on how many they should be, or on their seeds.
    case mismatch(detail: String)
    /// The cluster's address belongs to a process of another user.
    case otherUser(detail: String)
    /// The cluster has another key.
    case otherKey(detail: String)
    /// A seed and this node cannot trust each other.
    case untrusted(detail: String)
    /// Not all nodes came before the deadline; `problem` says what to fix, if known.
    case timedOut(present: [String], expected: Int, problem: String? = nil)
    /// The name in `listen` does not resolve to an address of this host, but may do so later.
    case unresolved(detail: String)
    /// A system call failed.
    case system(call: String, errno: Int32)
    /// The memory of the other members could not be mapped, or reached by RDMA.
    case mappingFailed(any Error)
    /// The request cannot be served as it is.
    case rejected(String)
}

extension RendezvousError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .nameTaken(let detail), .mismatch(let detail), .otherUser(let detail),
            .otherKey(let detail), .untrusted(let detail), .unresolved(let detail), .rejected(let detail):
            detail
        case .versionMismatch(let ours, let theirs):
            "This process speaks version \(ours) of the rendezvous and the cluster speaks version \(theirs): "
                + "run the same version of Lockstep on all nodes."
        case .timedOut(let present, let expected, let problem):
            (present.count < expected
                ? "Only \(present.count) of \(expected) nodes were here at the deadline (\(listed(present))): "
                    + "start the missing ones, expect fewer, or allow more time."
                : "These nodes were here at the deadline, but the first view was not complete: \(listed(present)). "
                    + "Allow more time if all had to connect with all the others on a busy host. If there are seeds, more "
                    + "than half of them must be among these, so that no second cluster can begin: start the missing ones.")
                + (problem.map { " \($0)" } ?? "")
        case .system(let call, let errno):
            "\(call) failed: \(String(cString: strerror(errno))) (errno \(errno)): "
                + "check the limits on open files, threads and memory of this process."
        case .mappingFailed(let error):
            "This node cannot reach the memory of the other members: \(error)"
        }
    }
}

extension RendezvousError {
    /// Returns the message that either end gets when the keys differ. `process` is the other end.
    package static func otherKey(in cluster: String, than process: Int32) -> String {
        "This process and process \(process) have different keys for cluster \"\(cluster)\": give all its nodes the same "
            + "key, or this one another cluster name."
    }
}

extension Descriptor {
    /// Takes the result of a C call that gives a descriptor or a negated errno.
    package convenience init(_ result: Int32, of call: String) throws(RendezvousError) {
        guard result >= 0 else { throw .system(call: call, errno: -result) }
        self.init(owning: result)
    }

    /// Duplicates a descriptor that was opened elsewhere.
    package convenience init(copying number: Int32) throws(RendezvousError) {
        let copy = fcntl(number, F_DUPFD_CLOEXEC, 0)
        try self.init(copy >= 0 ? copy : -errno, of: "fcntl")
    }
}

/// Returns the names separated by commas, or "none".
package func listed(_ names: [String]) -> String {
    names.isEmpty ? "none" : names.joined(separator: ", ")
}

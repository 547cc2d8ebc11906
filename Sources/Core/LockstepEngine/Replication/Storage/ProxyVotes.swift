import LockstepLog
import Synchronization

/// The votes that a node records in the directories of ended nodes of its host. The votes of all groups share one lock and one
/// write of each directory, so a failover takes no longer with many groups.
final class ProxyVotes: Sendable {
    /// A directory of another node.
    struct Address: Hashable {
        let path: String
        let identity: UInt64
    }

    private struct Request {
        let vote: Vote
        let done: @Sendable () -> Void
    }

    /// The votes that wait, by directory and group. A directory is listed as long as its task runs.
    private let waiting = Mutex<[Address: [String: Request]]>([:])

    /// Records a vote as soon as the directory's process has released it. Calls `done` unless the directory cannot give the vote.
    func record(
        _ vote: Vote, of group: String, at address: Address, beside node: NodeLog,
        then done: @escaping @Sendable () -> Void
    ) {
        let isFirst = waiting.withLock { waiting in
            defer { waiting[address, default: [:]][group] = Request(vote: vote, done: done) }
            return waiting[address] == nil
        }
        if isFirst { Task { await serve(address, beside: node) } }
    }

    /// Drops the votes of a group that still wait.
    func cancel(_ group: String) {
        waiting.withLock { waiting in for address in waiting.keys { waiting[address]?[group] = nil } }
    }

    private func serve(_ address: Address, beside node: NodeLog) async {
        var pause = Duration.milliseconds(1)
        while let requests = next(at: address), node.ending == nil {
            // A vote counts only after it is written, so every error leads to another attempt.
            let given = try? await NodeLog.read(within: .seconds(3600)) {
                try Self.write(requests.mapValues(\.vote), to: address, beside: node.store)
            }
            guard let given else {
                // The process may still be ending, or another member may be leaving its votes there.
                await sleepUnlessCancelled(for: pause)
                pause = min(pause * 2, .milliseconds(250))
                continue
            }
            waiting.withLock { waiting in
                for (group, request) in requests where waiting[address]?[group]?.vote == request.vote {
                    waiting[address]?[group] = nil
                }
            }
            for group in given { requests[group]?.done() }
        }
    }

    /// Returns the votes that wait for a directory. Without any, it returns nil and forgets the directory.
    private func next(at address: Address) -> [String: Request]? {
        waiting.withLock { waiting in
            if waiting[address]?.isEmpty == true { waiting[address] = nil }
            return waiting[address]
        }
    }

    /// Writes votes into a directory, and returns the groups whose votes the directory could give. It blocks.
    private static func write(_ votes: [String: Vote], to address: Address, beside own: LogStore) throws -> [String] {
        let disk = own.disk.directory(at: address.path)
        // Locking would create a missing directory.
        _ = try disk.list()
        let store = try LogStore.open(disk, .write, segmentBytes: own.segmentBytes)
        defer { store.close() }
        let manifest = store.manifest
        guard manifest.identity == address.identity, manifest.isSuperseded != true else { return [] }
        let possible = votes.sorted { $0.key < $1.key }.filter { group, vote in
            guard let given = manifest.groups[group]?.stored.vote else { return false }
            return given.term <= vote.term && [0, vote.origin].contains(given.origin)
        }
        guard !possible.isEmpty else { return [] }
        try store.apply(possible.map { group, vote in (group, { @Sendable in $0.stored.vote.merge(vote) }) })
        return possible.map(\.key)
    }
}

import Glibc
import LockstepFabric
import LockstepLog
import Synchronization

extension NodeReport {
    /// Adds the kernel's numbers about this process.
    mutating func readProcess() {
        throttledSeconds = ProcessorQuota.throttledSeconds
        let page = Int(getpagesize())
        add([
            ResourceUse(.memory, ResidentMemory.usedBytes ?? 0, of: sysconf(Int32(_SC_PHYS_PAGES)) * page),
            ResourceUse(.descriptors, KernelFile.names(in: "/proc/self/fd").count, of: sysconf(Int32(_SC_OPEN_MAX))),
        ])
    }

    /// Adds the data directory, and the logs of the groups.
    mutating func read(_ log: NodeLog) {
        let path = log.store.disk.path
        let histories = log.store.manifest.groups
        disk = DiskReport(
            path: path, writtenBytes: log.bytesWritten.load(ordering: .relaxed), writes: log.writes.counts,
            spareBytes: log.store.spareBytes)
        if let budget = log.diskWatch.budget { add([budget.use]) }
        for index in groups.indices {
            let name = groups[index].name
            groups[index].log = histories[name].map { history in
                NodeReport.Group.Log(
                    version: history.end.version, snapshotVersion: history.snapshots.last?.position.version,
                    bytes: log.store.bytesOnDisk(of: name))
            }
        }
    }
}

/// Reads the fill of a file system on a thread of its own, since a broken one may never answer.
final class DiskSpace: Sendable {
    private let isReading = Atomic<Bool>(false)

    /// Returns no entry if the file system does not answer in time, or has still to answer an earlier call.
    func read(at path: String) async -> [ResourceUse] {
        let reply = PendingReply(onCancel: .ends)
        guard !isReading.exchange(true, ordering: .relaxed) else { return [] }
        // The only errors are the timeout and a cancellation.
        let uses = try? await reply.value(as: [ResourceUse].self, within: .milliseconds(100), or: "") {
            BlockingThread.run(named: "lockstep-disk") { [self] in
                let space = LocalDisk(path).space
                isReading.store(false, ordering: .relaxed)
                reply.succeed(space.map { [ResourceUse(.disk, $0.totalBytes - $0.freeBytes, of: $0.totalBytes)] } ?? [])
            }
        }
        return uses ?? []
    }
}

import Lockstep
import LockstepCoreTesting
import LockstepLog
import LockstepSimulation
import Testing

@Suite("A log on a simulated disk")
struct LogStoreCrashTests {
    /// A segment holds three batches, so the script rolls, and reuses the file that the cut frees.
    private static let script: [Step] = [
        .open, .snapshot, .append(1), .append(2), .append(3), .append(4), .snapshot, .cut, .append(5), .append(6),
        .append(7), .truncate(to: 5), .append(8), .open, .snapshot, .append(9), .append(10), .append(11),
    ]

    @Test(
        "A crash at any disk access, even again during the restart, loses no acknowledged entry",
        arguments: [false, true])
    func crashes(losesPower: Bool) throws {
        for first in 1... {
            let directory = makeDirectory(seed: first)
            let run = try Run(Self.script, on: directory, from: Contents(), crashingAt: first)
            if losesPower { directory.failPower() }
            let found = try Contents(directory)
            try #require(run.allowed.contains(found), "access \(first)")
            for second in 1... {
                let copy = directory.copy()
                let restart = try Run([.open, .append(99)], on: copy, from: found, crashingAt: second)
                copy.failPower()
                // An open store has made durable all that it has found.
                let allowed = restart.store == nil ? run.allowed : restart.allowed
                try #require(allowed.contains(try Contents(copy)), "accesses \(first) and \(second)")
                if !restart.hasCrashed { break }
            }
            guard !run.hasCrashed else { continue }
            #expect(found == Contents(entries: [1, 2, 3, 4, 5, 8, 9, 10, 11], snapshots: [4, 6]))
            #expect(first > 100)
            break
        }
    }

    @Test(
        "A flipped bit in any block is harmless or reported, unless the last batch looks torn", arguments: [0, 32, 127])
    func flippedBits(byte: Int) throws {
        let directory = makeDirectory(seed: byte)
        let run = try Run(Self.script, on: directory, from: Contents(), crashingAt: .max)
        let tail = try #require(run.store?.manifest.tail)
        var torn = run.allowed[0]
        torn.entries.removeLast()
        var reported: Set<Substring> = []
        for (name, size) in directory.sizes.sorted(by: { $0.key < $1.key }) {
            for offset in stride(from: byte, to: size, by: SimulatedDirectory.blockBytes) {
                let copy = directory.copy()
                copy.flipBit(in: name, at: offset)
                let isLastBatch = name == tail.segment.file && offset >= tail.offset - batchBytes
                do {
                    let found = try Contents(copy)
                    #expect(found == run.allowed[0] || isLastBatch && found == torn, "\(name) at \(offset)")
                } catch LogError.damaged {
                    reported.insert(name.prefix { $0 != "-" })
                }
            }
        }
        // The snapshots are shorter than 32 bytes, and the manifest has a second copy.
        #expect(reported == (byte == 0 ? ["segment", "snapshot"] : ["segment"]))
    }

    private func makeDirectory(seed: Int) -> SimulatedDirectory {
        SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: UInt64(seed))))
    }
}

private let group = "bytes"
/// The size of a batch with one entry of one byte.
private let batchBytes = 2 * SimulatedDirectory.blockBytes

private enum Step {
    case open
    case append(UInt8)
    case snapshot
    /// Forgets all before the last snapshot.
    case cut
    case truncate(to: Int)
}

/// A group whose entries are single bytes, and whose snapshots hold all entries before them.
private struct Contents: Equatable {
    var entries: [UInt8] = []
    /// The indices of the snapshots.
    var snapshots: [Int] = []

    func after(_ step: Step) -> Contents {
        var next = self
        switch step {
        case .open: break
        case .append(let byte): next.entries.append(byte)
        case .snapshot: next.snapshots.append(entries.count)
        case .cut: next.snapshots.removeFirst(snapshots.count - 1)
        case .truncate(let count): next.entries.removeSubrange(count...)
        }
        return next
    }
}

extension Contents {
    /// Reads all snapshots and entries of a directory. Throws if the store reports damage.
    init(_ directory: SimulatedDirectory) throws {
        self.init()
        let opened = Result<LogStore, any Error> { try LogStore.open(SimulatedDisk(directory), .read) }
        if case .failure(LogError.empty) = opened { return }
        let reader = try opened.get().reader(of: group)
        guard !reader.history.isDamaged else { throw LogError.damaged(group, "batches are missing") }
        let states: [[UInt8]] = try reader.history.snapshots.map { snapshot in
            var frames = try reader.open(snapshot.top)
            return try frames.next() ?? []
        }
        var entries = states.first ?? []
        try reader.forEachRecord(from: UInt64(entries.count)) { $0.forEach { entry, _ in entries += entry.payload } }
        #expect(states.allSatisfy { entries.starts(with: $0) })
        self.entries = entries
        snapshots = states.map(\.count)
    }
}

/// A process that performs steps until it is killed at an access.
private struct Run {
    private(set) var store: LogStore?
    /// The acknowledged contents, and those behind the step that the crash has interrupted.
    private(set) var allowed: [Contents]

    var hasCrashed: Bool { allowed.count > 1 }

    init(_ steps: [Step], on directory: SimulatedDirectory, from contents: Contents, crashingAt access: Int) throws {
        allowed = [contents]
        let process = SimulatedDisk.Process()
        defer { process.kill() }
        var count = 0
        process.willAccess = { _ in
            count += 1
            if count == access { process.kill() }
        }
        for step in steps {
            allowed.append(allowed[0].after(step))
            do { try perform(step, on: SimulatedDisk(directory, in: process)) } catch  where !process.isAlive { return }
            allowed.removeFirst()
        }
    }

    private mutating func perform(_ step: Step, on disk: SimulatedDisk) throws {
        if case .open = step {
            store?.close()
            let empty = Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)
            store = try LogStore.open(disk, .create(empty), segmentBytes: 3 * batchBytes)
        }
        guard let store else { return }
        func change(_ body: @escaping @Sendable (inout GroupHistory) -> Void) throws {
            try store.apply([(group, body)])
        }
        let end = store.manifest.groups[group]?.end ?? LogPosition()
        switch step {
        case .open: try change { _ in }
        case .append(let byte):
            var record = LogRecord(after: end, term: 1)
            withUnsafeBytes(of: byte) { record.append(LogEntry(.update, sender: 0, time: 0, payload: $0)) }
            try store.append([(group, record)])
        case .snapshot:
            let file = try store.makeSnapshot(at: end)
            try file.append(allowed[0].entries)
            try file.finish()
            try change { $0.add(file.snapshot) }
        case .cut: try change { if let last = $0.snapshots.last { $0.removeAll(before: last) } }
        case .truncate(let count):
            var position = end
            try store.reader(of: group).forEachRecord(from: UInt64(count - 1), to: UInt64(count)) { position = $0.end }
            try change { [position] in $0.truncate(to: position) }
        }
    }
}

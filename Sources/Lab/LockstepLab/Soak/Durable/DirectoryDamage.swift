import Glibc
import Lockstep
import LockstepCoreTesting
import LockstepLog
import LockstepProcessCluster

/// Damage to the data directory of a member that does not run.
enum DirectoryDamage: Equatable {
    case file(Target, Action)
    case lost

    enum Target: CaseIterable { case segment, snapshot, manifest }
    enum Action: CaseIterable { case flip, cut, remove }

    static let all = Target.allCases.flatMap { target in Action.allCases.map { file(target, $0) } } + [lost]

    /// Returns true if a recovery can do without any one of three or more directories, by rule 3 of `docs/internals/recovery.md`:
    /// all are intact, and all are in every holder set.
    static func isSurvivable(among paths: [String]) throws -> Bool {
        let stores = try paths.map { try LogStore.open(LocalDisk($0), .read) }
        let identities = Set(stores.map(\.manifest.identity))
        return stores.allSatisfy { store in
            let history = store.reader(of: WorkerProgram.group.name).history
            let sets = Set(history.stored.vote.sets.map { Set($0.holders.keys) })
            return store.damagedManifests.isEmpty && !history.isDamaged && sets == [identities]
        }
    }

    /// Damages a directory, and returns a description; nil if it has no file of the kind.
    func apply(to disk: LocalDisk, using random: inout SeededRandom) throws -> String? {
        guard case .file(let target, let action) = self else {
            for name in try disk.list() { try disk.remove(name) }
            return "all files are lost"
        }
        guard let (name, used) = try Self.files(target, on: disk).randomElement(using: &random),
            let offset = used.randomElement(using: &random)
        else { return nil }
        switch action {
        case .flip:
            let file = try disk.open(name, forWriting: true, isDirect: false)
            var byte: UInt8 = 0
            _ = try withUnsafeMutableBytes(of: &byte) { try file.read(into: $0, at: offset) }
            byte ^= 1 << UInt8.random(in: 0..<8, using: &random)
            try withUnsafeBytes(of: byte) { try file.write($0, at: offset) }
            return "a bit of \(name) is flipped at byte \(offset)"
        case .cut:
            let path = "\(disk.path)/\(name)"
            guard truncate(path, offset) == 0 else { throw LogError.failed("cut", path, errno: errno) }
            return "\(name) is cut at byte \(offset)"
        case .remove:
            try disk.remove(name)
            return "\(name) is removed"
        }
    }

    /// Returns the files of a kind with their bytes in use: most of a segment is zeros.
    private static func files(_ target: Target, on disk: LocalDisk) throws -> [(String, Range<Int>)] {
        let history = try LogStore.open(disk, .read).reader(of: WorkerProgram.group.name).history
        if target == .segment { return history.extents.map { ($0.segment.file, $0.bytes) } }
        let names =
            target == .snapshot ? history.snapshots.flatMap(\.layers).map(\.file) : ["manifest-a", "manifest-b"]
        return try names.map { try ($0, 0..<disk.open($0, forWriting: false, isDirect: false).size()) }
    }
}

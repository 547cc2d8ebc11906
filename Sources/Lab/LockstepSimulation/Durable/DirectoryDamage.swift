import Lockstep
import LockstepCoreTesting
import LockstepLog

/// The intact contents of a simulated directory, as a node would find them at its start.
struct DirectoryContents: CustomStringConvertible {
    private(set) var identity: UInt64 = 0
    /// Nil if the directory is empty, or cannot be opened.
    private(set) var history: GroupHistory?
    private(set) var hasBothManifests = false
    private(set) var damage: [String] = []
    /// The segment that was written last.
    private(set) var tail: Manifest.Tail?

    init(_ directory: SimulatedDirectory) {
        do {
            let store = try LogStore.open(SimulatedDisk(directory), .read)
            var reader = store.reader(of: DurableSetup.group.name)
            damage = try reader.verify().map(\.description)
            if let file = store.manifest.damagedFile { damage.append("Batches are missing in \"\(file)\".") }
            tail = store.manifest.tail
            identity = store.manifest.identity
            history = reader.history
            hasBothManifests = store.damagedManifests.isEmpty
        } catch {
            if error as? LogError != .empty(directory.path) { damage = ["\(error)"] }
        }
    }

    var vote: Vote? { history?.stored.vote }
    var sets: [HolderSet] { vote?.sets ?? [] }
    var isDamaged: Bool { history?.isDamaged == true }

    /// True if the directory does not know that the group exists.
    var isBlank: Bool { vote?.origin ?? 0 == 0 }

    var description: String {
        guard let history, let vote else { return "no log" }
        return """
            \(history.end.index) entries up to term \(history.end.term)\(isDamaged ? " (damaged)" : ""), snapshots at \
            \(history.snapshots.map(\.position.index)), marked \(history.marked), promised \(vote.term), \
            holders \(sets.map { "\($0.holders.values.sorted()) of \($0.voters.count)" }.joined(separator: ", "))
            """
    }
}

/// Damages directories while no node runs, and only so far that the group must recover without an operator.
final class DirectoryDamage {
    private let random: SharedRandom
    /// The paths of the directories that were ever damaged.
    private(set) var paths: Set<String> = []
    /// The latest term at the last damage. The damage is repaired once a holder set of a later term is established.
    private var lastTerm: UInt64 = 0

    /// True if a holder of a thin set has lost its last batch unnoticed. Other holders may have marked its entries.
    private(set) var mayCauseRefusal = false

    init(_ random: SharedRandom) { self.random = random }

    /// Returns true if all damage so far is repaired.
    func isRepaired(in contents: [DirectoryContents]) -> Bool {
        !mayCauseRefusal && !contents.contains(where: \.isDamaged)
            && contents.contains { $0.sets.first?.id.term ?? 0 > lastTerm }
    }

    /// Flips a bit in the last batch of a directory, and returns a line for the fault; nil if its segment has no batch.
    func corruptLastBatch(of directory: SimulatedDirectory) -> String? {
        guard let tail = DirectoryContents(directory).tail, tail.offset > 0 else { return nil }
        paths.insert(directory.path)
        directory.flipBit(in: tail.segment.file, at: tail.offset - SimulatedDirectory.blockBytes)
        return "\(directory.path)/\(tail.segment.file) has a flipped bit in its last batch"
    }

    /// Erases or damages the first directory, and at times damages the second. Returns a line for each fault.
    func strike(_ directories: [SimulatedDirectory]) -> [String] {
        let contents = directories.map(DirectoryContents.init)
        guard !mayCauseRefusal, canSpare(1, of: contents, leaving: 1) else { return [] }
        let sets = contents.flatMap(\.sets)
        let others = Set(contents.dropFirst().map(\.identity))
        defer { lastTerm = contents.compactMap(\.vote?.term).max() ?? 0 }
        if random.oneIn(4), contents.count > 2, canSpare(1, of: contents, leaving: 2),
            sets.allSatisfy({ $0.voters.count(among: others) >= $0.majority })
        {
            directories[0].erase()
            return ["\(directories[0].path) is lost"]
        }
        let isThin = sets.contains(where: \.isThin)
        let first = damage(directories[0], contents[0], isThin: isThin)
        // A recovery reads two logs, so only a second corrupt batch shows that damage must not pass for a torn write. Two corruptions that both
        // look torn are beyond the promise.
        guard DirectoryContents(directories[0]).isDamaged, canSpare(2, of: contents, leaving: 1), !random.oneIn(3)
        else {
            return [first]
        }
        return [first, damage(directories[1], contents[1], isThin: isThin)]
    }

    /// Returns true if each holder set that may still count has enough intact holders without the first directories.
    private func canSpare(_ count: Int, of contents: [DirectoryContents], leaving least: Int) -> Bool {
        let others = contents.dropFirst(count)
        guard !contents.contains(where: \.isBlank), let established = others.compactMap(\.vote?.sets.first?.id).max(),
            established.term > lastTerm
        else { return false }
        let intact = Set(others.filter { !$0.isDamaged }.map(\.identity))
        return contents.compactMap(\.vote).flatMap(\.sets).allSatisfy { set in
            set.id < established || intact.intersection(set.holders.keys).count >= min(least, set.holders.count)
        }
    }

    private func damage(_ directory: SimulatedDirectory, _ contents: DirectoryContents, isThin: Bool) -> String {
        paths.insert(directory.path)
        defer {
            let after = DirectoryContents(directory)
            if isThin, !after.isDamaged, after.history?.end != contents.history?.end { mayCauseRefusal = true }
        }
        var targets = directory.sizes.filter { $1 > 0 && (contents.hasBothManifests || !$0.hasPrefix("manifest")) }
            .sorted { $0.key < $1.key }.map { (name: $0, bytes: 0..<$1) }
        // Most bytes of a directory are never read again.
        if let extent = contents.history?.extents.last, !random.oneIn(3) {
            targets = [(extent.segment.file, extent.bytes)]
        }
        let (name, bytes) = random.draw { $0.pick(targets) }
        let offset = random.pick(ClosedRange(bytes))
        let other = random.pick(ClosedRange(bytes))
        // A misdirected block spoils two batches. A thin set trusts one log, which must not lose both an entry and its mark.
        switch random.pick((isThin ? 1 : 0)...3) {
        case 0:
            directory.misdirect(in: name, from: offset, to: other)
            return "\(directory.path)/\(name) has the block of byte \(offset) at byte \(other)"
        case 1:
            directory.makeUnreadable(in: name, at: offset)
            return "\(directory.path)/\(name) has an unreadable block at byte \(offset)"
        default:
            directory.flipBit(in: name, at: offset)
            return "\(directory.path)/\(name) has a flipped bit at byte \(offset)"
        }
    }
}

import Lockstep
import LockstepTesting
import Testing

@testable import LockstepFiles

/// Makes random calls of a tree, as a mount does. It uses so few names and handles that the calls often meet.
private struct RandomCaller {
    let tree: FileTree.Handle
    var random: SeededRandom

    private mutating func pickLocation() -> Location {
        let names = (0..<random.pick([1, 1, 1, 2, 2, 3])).map { _ in random.pick(["a", "b", "c"]) }
        return Location(Location.root, Array(names.joined(separator: "/").utf8))
    }

    private func newFile(_ kind: FileAttributes.Kind) -> NewFile {
        NewFile(mode: kind.rawValue | 0o755, user: 1, group: 1)
    }

    mutating func step() async throws {
        let location = pickLocation()
        let other = pickLocation()
        let handle = UInt64(random.pick(1...3))
        let offset = random.pick(0...4 * Blocks.blockBytes)
        let bytes = Blob([UInt8](repeating: 1, count: random.pick([0, 10, Blocks.blockBytes + 1])))
        switch random.pick(0...19) {
        case 0...1: _ = try await tree.create(location, newFile(.directory), content: Blob())
        case 2: _ = try await tree.create(location, newFile(.symbolicLink), content: Blob(other.path))
        case 3: _ = try await tree.replace(location, newFile(.file), content: bytes)
        case 4: _ = try await tree.link(location, as: other)
        case 5...6: try await tree.remove(location, isDirectory: nil)
        case 7...9: try await tree.move(location, to: other, random.pick([.replace, .refuse, .exchange]))
        case 10: _ = try await tree.write(bytes, to: location, at: offset, handle: nil)
        case 11:
            let change = AttributeChange(size: random.pick([0, offset]))
            _ = try await tree.setAttributes(change, at: location, follows: true, handle: nil)
        case 12...13:
            _ = try await tree.createAndOpen(
                location, newFile(.file), as: handle, isExclusive: false, truncates: random.oneIn(2))
        case 14: try await tree.close(handle)
        case 15...16:
            guard let file = try await tree.attributes(at: location, follows: false) else { return }
            guard random.oneIn(2) else { return try await tree.pin(file.id, as: handle) }
            try await tree.replaceByEmptyFile(named: location)
        default:
            let first = Int64(random.pick(0...5))
            let lock = FileLock(
                handle: handle, owner: UInt64(random.pick(1...2)), random.pick([.shared, .exclusive, .unlocked]),
                first: first, last: random.pick([first, first + 2, .max]))
            _ = try await tree.lock(lock)
        }
    }
}

@Suite("The invariants of files", .timeLimit(.minutes(2)))
struct InvariantTests {
    @Test("The tree keeps its invariants after each of many random calls", arguments: 0..<2 as Range<UInt64>)
    func randomCalls(seed: UInt64) async throws {
        try await withCluster(of: 1) { nodes in
            _ = try await nodes[0].files(options: GroupOptions())
            // Only a client can open files.
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            var caller = RandomCaller(tree: try await client.files().tree, random: SeededRandom(seed: seed))
            var successes = 0
            for step in 1...600 {
                if try await failure(of: { try await caller.step() }) == nil { successes += 1 }
                let violations = try await caller.tree.checkInvariants()
                try #require(violations == [], "step \(step)")
            }
            #expect(successes > 150)
            await client.close()
        }
    }

    @Test("The invariants notice a file that has lost its blocks")
    func lostBlocks() async throws {
        try await withTestCluster(of: 1) { cluster in
            let files = try await hostFiles(on: cluster)[0]
            let id = try await files.write([1, 2, 3], to: "a").id
            // Only the tree's timer may call this, and only for a content that no file has.
            try await files.tree.removeBlocks(of: id)
            #expect(try await files.tree.checkInvariants() == ["File \(id) has 0 bytes, and counts 3."])
        }
    }
}

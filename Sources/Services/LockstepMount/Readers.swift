import Lockstep
import LockstepFiles
import Synchronization

/// The files that the programs of one mount have open for reading only.
///
/// The tree does not know a reader, so opening and closing a file write nothing. The mount **pins** a reader in the tree only when the
/// reader takes a lock, or when its file has lost its last name. `docs/internals/files.md` has the rules.
final class Readers: Sendable {
    struct Reader {
        let file: UInt64
        /// The size that a file had when it was opened, if the kernel caches it for this reader; otherwise nil.
        var cachedSize: Int?
        /// The owners that may hold a lock through the handle.
        var lockOwners: Set<UInt64> = []
        /// True once the tree may know the handle, which must then be closed there.
        fileprivate(set) var mayBePinned = false
        /// The ``TreeConnection/generation`` in which the tree has confirmed the pin.
        fileprivate var pinnedIn: Int?
    }

    /// The most files that one query asks about.
    private static let askedFilesMax = 4096

    private let tree: TreeConnection
    private let readers = Mutex<[UInt64: Reader]>([:])
    /// The last orphan that the mount has released, and the generation in which it did so.
    private let released = Mutex<(orphan: UInt64, generation: Int)>((0, 0))

    init(of tree: TreeConnection) { self.tree = tree }

    subscript(handle: UInt64) -> Reader? { readers.withLock { $0[handle] } }

    /// Adds a reader. The caller must then read the file's attributes, and pin the reader if the file has no name.
    func add(_ handle: UInt64, of file: UInt64) { readers.withLock { $0[handle] = Reader(file: file) } }

    func change(_ handle: UInt64, _ body: (inout Reader) -> Void) {
        readers.withLock { readers in
            guard var reader = readers[handle] else { return }
            body(&reader)
            readers[handle] = reader
        }
    }

    /// Removes a reader; returns nil if the handle is that of a writer.
    func remove(_ handle: UInt64) -> Reader? { readers.withLock { $0.removeValue(forKey: handle) } }

    /// Registers a reader in the tree. A reader that may have lost a lock with an earlier session stays unknown, so that its calls fail.
    nonisolated(nonsending) func pin(_ handle: UInt64) async throws {
        let generation = tree.generation
        guard let reader = self[handle], reader.pinnedIn != generation, reader.lockOwners.isEmpty else { return }
        change(handle) { $0.mayBePinned = true }
        try await tree.call { try await $0.pin(reader.file, as: handle) }
        change(handle) { $0.pinnedIn = generation }
        // The program may have closed the file meanwhile, and that call may have overtaken the pin.
        if self[handle] == nil { try await tree.call { try await $0.close(handle) } }
    }

    /// Pins the readers of the files that have become orphans, and then lets the tree remove the other orphans.
    func releaseOrphans() async throws {
        let generation = tree.generation
        // The time is read before the list of readers. The `open` of a later reader checks whether its file has a name.
        let last = try await tree.call { try await $0.lastOrphan() }
        guard released.withLock({ $0 != (last, generation) }) else { return }
        let handles = readers.withLock { readers in Dictionary(grouping: readers.keys) { readers[$0]?.file } }
        var files = handles.keys.compactMap(\.self)[...]
        while !files.isEmpty {
            let asked = Array(files.prefix(Self.askedFilesMax))
            files.removeFirst(asked.count)
            for orphan in try await tree.call({ try await $0.orphans(among: asked) }) {
                for handle in handles[orphan, default: []] { try await pin(handle) }
            }
        }
        try await tree.call { tree in
            // The pins of an earlier session are gone, so the next pass begins again.
            if self.tree.generation == generation { try await tree.releaseOrphans(through: last) }
        }
        released.withLock { $0 = (last, generation) }
    }
}

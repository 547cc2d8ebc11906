/// The files of a simulated data directory, as processes read them and as a power failure would leave them.
package final class SimulatedDirectory {
    /// The size of a block: so small that a batch of one update has several.
    package static let blockBytes = 128

    let path: String
    let random: SharedRandom
    var files: [String: File] = [:]
    private var durableFiles: [String: File] = [:]
    weak var lock: SimulatedDisk.Lock?

    final class File {
        private(set) var bytes: [UInt8] = []
        private var durable: [UInt8] = []
        /// The numbers of the blocks that were written since the last sync.
        private var dirty: Set<Int> = []
        /// The numbers of the blocks that cannot be read until they are written again.
        fileprivate(set) var unreadable: Set<Int> = []

        func write(_ new: some Collection<UInt8>, at offset: Int) {
            guard case let end = offset + new.count, end > offset else { return }
            bytes += [UInt8](repeating: 0, count: max(0, end - bytes.count))
            bytes.replaceSubrange(offset..<end, with: new)
            dirty.formUnion(offset / blockBytes...(end - 1) / blockBytes)
            unreadable.subtract(dirty)
        }

        func sync() {
            durable = bytes
            dirty = []
        }

        /// Loses the writes since the last sync, or keeps them, or leaves each of their blocks old, new or garbled.
        func tear(_ random: SharedRandom) {
            guard !dirty.isEmpty else { return }
            defer { sync() }
            guard !random.oneIn(3) else { return bytes = durable }
            guard random.oneIn(2) else { return }
            for block in dirty.sorted() where random.oneIn(2) {
                let isGarbled = random.oneIn(3)
                for offset in range(of: block) {
                    let old = offset < durable.count ? durable[offset] : 0
                    bytes[offset] = isGarbled ? UInt8(truncatingIfNeeded: random.next()) : old
                }
            }
            if random.oneIn(2) { bytes.removeLast(random.pick(0...bytes.count - durable.count)) }
        }

        fileprivate func range(of block: Int) -> Range<Int> {
            (block * blockBytes..<(block + 1) * blockBytes).clamped(to: bytes.indices)
        }

        fileprivate func copy() -> File {
            let copy = File()
            copy.bytes = bytes
            copy.durable = durable
            copy.dirty = dirty
            copy.unreadable = unreadable
            return copy
        }
    }

    package init(_ path: String, random: SharedRandom) {
        self.path = path
        self.random = random
    }

    /// The size of each file, in bytes.
    package var sizes: [String: Int] { files.mapValues(\.bytes.count) }

    var isLocked: Bool { lock?.process.isAlive == true }

    func syncNames() { durableFiles = files }

    /// Returns an unlocked directory with the same files, of which the same parts are durable.
    package func copy() -> SimulatedDirectory {
        let copy = SimulatedDirectory(path, random: random)
        copy.files = files.mapValues { $0.copy() }
        for (name, file) in durableFiles {
            copy.durableFiles[name] = file === files[name] ? copy.files[name] : file.copy()
        }
        return copy
    }

    // MARK: - Faults

    /// Loses any part of the writes, creations and removals that were not synced.
    package func failPower() {
        for name in Set(files.keys).union(durableFiles.keys).sorted() {
            if random.oneIn(2) { files[name] = durableFiles[name] }
            files[name]?.tear(random)
        }
        syncNames()
    }

    /// Flips one bit of a byte.
    package func flipBit(in name: String, at offset: Int) {
        guard let file = files[name] else { return }
        file.write([file.bytes[offset] ^ 1 << UInt8(random.pick(0...7))], at: offset)
        file.sync()
    }

    /// True if a block is unreadable, and has not been written since.
    var hasUnreadableBlock: Bool { files.values.contains { !$0.unreadable.isEmpty } }

    /// Lets each read of the block at an offset fail.
    func makeUnreadable(in name: String, at offset: Int) { files[name]?.unreadable.insert(offset / Self.blockBytes) }

    /// Leaves a file as if the write of the block at one offset had gone to the block at another.
    func misdirect(in name: String, from source: Int, to target: Int) {
        guard let file = files[name] else { return }
        let block = file.bytes[file.range(of: source / Self.blockBytes)]
        file.write([UInt8](repeating: 0, count: block.count), at: block.startIndex)
        file.write(block, at: target - target % Self.blockBytes)
        file.sync()
    }

    /// Replaces the disk with an empty one.
    func erase() {
        files = [:]
        durableFiles = [:]
    }
}

import CLockstep
import Synchronization

/// A peer's region, as far as it has arrived here. It is only read.
///
/// `@unchecked Sendable`: only its owner, elsewhere, changes the memory, and words are read whole.
@usableFromInline
package struct PeerRegion: @unchecked Sendable {
    @usableFromInline let base: UnsafeRawPointer
    @usableFromInline package let size: Int

    @inlinable
    package init(base: UnsafeRawPointer, size: Int) {
        self.base = base
        self.size = size
    }

    /// Loads a word, and makes visible everything that it vouches for.
    @inlinable @inline(__always)
    package func loadAcquiring(_ offset: Int) -> UInt64 {
        check(offset, 8)
        lockstep_note_access()
        return (base + offset).assumingMemoryBound(to: Atomic<UInt64>.self).pointee.load(ordering: .acquiring)
    }

    /// Returns `count` bytes from `offset` on as a region of their own.
    ///
    /// If `count` is a constant, loads at constant offsets of the part need no further check of their bounds.
    @inlinable @inline(__always)
    package func part(at offset: Int, count: Int) -> PeerRegion {
        check(offset, count)
        return PeerRegion(base: base + offset, size: count)
    }

    /// Returns bytes that a previously loaded counter vouches for.
    @inlinable @inline(__always)
    package func bytes(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        check(range.lowerBound, range.count)
        lockstep_note_access()
        return UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.upperBound &- range.lowerBound)
    }

    /// Hands over `count` pieces of `length` bytes that lie `stride` apart, as ``bytes(_:)`` would give them.
    ///
    /// A simulation may pause the thread before each piece. Outside simulations the loop omits that call, which would
    /// cost it its registers.
    @inlinable @inline(__always)
    package func forEachPiece(
        from start: Int, count: Int, length: Int, stride: Int, _ body: (UnsafeRawBufferPointer) -> Void
    ) {
        if count > 1, lockstep_counts_accesses() == 0 {
            check(start, (count - 1) * stride + length)
            for index in 0..<count {
                body(UnsafeRawBufferPointer(start: base + (start &+ index &* stride), count: length))
            }
        } else {
            for index in 0..<count {
                let offset = start &+ index &* stride
                body(bytes(Range(uncheckedBounds: (offset, offset &+ length))))
            }
        }
    }

    /// A word on which this node may sleep.
    func watchedWord(_ offset: Int) -> WatchedWord {
        check(offset, 4)
        return WatchedWord(base + offset)
    }

    /// Unmaps the memory. Only its owner calls this, when no thread reads it any more.
    func unmap() { lockstep_unmap(base, size) }

    @inlinable @inline(__always)
    func check(_ offset: Int, _ count: Int) {
        precondition(offset >= 0 && count <= size &- offset, "an access must lie within the peer region")
    }
}

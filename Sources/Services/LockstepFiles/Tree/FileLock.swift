import Lockstep

/// An advisory lock on a file, or a request to take or release one.
@Wire
package struct FileLock: Codable, Sendable, Equatable {
    @Wire
    package enum Mode: Codable, Sendable {
        case shared, exclusive, unlocked
    }

    /// The handle of the open file through which the lock was taken. Closing that file releases the lock.
    package let handle: UInt64
    /// The kernel's number for the process or the open file that holds the lock. Each mount has other numbers.
    package let owner: UInt64
    /// True for a lock of `flock`. Such locks and record locks do not see each other.
    package let isWholeFile: Bool
    package let mode: Mode
    /// The offset of the first byte.
    package var first: Int64
    /// The offset of the last byte; `Int64.max` for a lock up to the end of the file, however far the file grows.
    package var last: Int64
    /// The ID of the process, on the host of its mount.
    package var process: Int32

    package init(
        handle: UInt64, owner: UInt64, isWholeFile: Bool = false, _ mode: Mode, first: Int64 = 0, last: Int64 = .max,
        process: Int32 = 0
    ) {
        self.handle = handle
        self.owner = owner
        self.isWholeFile = isWholeFile
        self.mode = mode
        self.first = first
        self.last = last
        self.process = process
    }

    /// Returns true if two locks have the same owner, and are of the same kind.
    func hasOwner(of other: FileLock) -> Bool { owner == other.owner && isWholeFile == other.isWholeFile }

    func overlaps(_ other: FileLock) -> Bool { first <= other.last && other.first <= last }

    /// Returns true if two locks overlap, or if one lock begins directly after the other.
    fileprivate func touches(_ other: FileLock) -> Bool { first - 1 <= other.last && other.first - 1 <= last }

    /// Returns true if this lock, which is held, stands in the way of a request.
    func conflicts(with request: FileLock) -> Bool {
        guard request.mode != .unlocked, isWholeFile == request.isWholeFile, owner != request.owner else {
            return false
        }
        let isEitherExclusive = mode == .exclusive || request.mode == .exclusive
        return isEitherExclusive && overlaps(request)
    }
}

extension [FileLock] {
    /// Returns the locks after a request that has no conflict. The owner's earlier locks are split and joined as `fcntl(2)` describes.
    func granting(_ request: FileLock) -> Self {
        var result = Self()
        var granted = request
        for held in self {
            guard held.hasOwner(of: request), held.touches(request) else {
                result.append(held)
                continue
            }
            guard held.mode != request.mode else {
                granted.first = Swift.min(granted.first, held.first)
                granted.last = Swift.max(granted.last, held.last)
                continue
            }
            if held.first < request.first {
                var before = held
                before.last = request.first - 1
                result.append(before)
            }
            if request.last < held.last {
                var after = held
                after.first = request.last + 1
                result.append(after)
            }
        }
        return request.mode == .unlocked ? result : result + [granted]
    }

    /// Returns the locks after a request that has a conflict. A failed conversion of `flock` gives up the old lock, as on Linux, so that
    /// two holders that both convert do not wait for each other.
    func refusing(_ request: FileLock) -> Self {
        request.isWholeFile ? filter { !$0.hasOwner(of: request) } : self
    }
}

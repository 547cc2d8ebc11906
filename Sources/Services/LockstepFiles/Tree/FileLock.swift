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
    /// The first and the last byte.
    package var first: Int64, last: Int64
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

    fileprivate func hasOwner(of other: FileLock) -> Bool { owner == other.owner && isWholeFile == other.isWholeFile }

    func conflicts(with request: FileLock) -> Bool {
        isWholeFile == request.isWholeFile && owner != request.owner && first <= request.last && request.first <= last
            && request.mode != .unlocked && (mode == .exclusive || request.mode == .exclusive)
    }
}

extension [FileLock] {
    /// Returns the locks after a request that has no conflict. The owner's earlier locks are split and joined as `fcntl(2)` describes.
    func granting(_ request: FileLock) -> Self {
        var result = Self()
        var granted = request
        for held in self {
            if !held.hasOwner(of: request) || held.last < request.first - 1 || request.last < held.first - 1 {
                result.append(held)
            } else if held.mode == request.mode {
                (granted.first, granted.last) = (
                    Swift.min(granted.first, held.first), Swift.max(granted.last, held.last)
                )
            } else {
                var before = held
                var after = held
                before.last = request.first - 1
                after.first = request.last &+ 1
                result += (held.first < request.first ? [before] : []) + (request.last < held.last ? [after] : [])
            }
        }
        return request.mode == .unlocked ? result : result + [granted]
    }

    /// Returns the locks after a request that has a conflict. A failed conversion of `flock` gives up the old lock, as on Linux, so that
    /// two holders that both convert do not wait for each other.
    func refusing(_ request: FileLock) -> Self { filter { !(request.isWholeFile && $0.hasOwner(of: request)) } }
}

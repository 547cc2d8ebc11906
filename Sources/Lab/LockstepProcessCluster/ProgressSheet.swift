import CLockstep
import Glibc
import LockstepConsole
import LockstepFabric
import Synchronization

/// Shared memory in which a member records its progress. The parent can read it even after the member is killed.
package final class ProgressSheet: Sendable {
    private let memory: SharedMemoryRegion
    /// The callers of a client run on several threads.
    private let pauseLock = Mutex(())

    /// The most callers that one member can have.
    package static let callersMax = 64
    /// The shortest pause that is recorded: 0.1 ms. So there is at most one record for each 0.1 ms, and a parent that
    /// reads every second misses none.
    package static let pauseMin: Int64 = 100_000
    package static let pausesMax = 1 << 15

    /// Returns the offset of a caller's last acknowledged update.
    package static func acknowledged(by caller: Int) -> Int { SharedMemoryRegion.firstAllocation + caller * 8 }
    /// Returns the offset of the result of one of a caller's last updates.
    fileprivate static func result(of sequence: UInt64, by caller: Int) -> Int {
        acknowledged(by: callersMax) + (caller * UpdateAccount.resultsKept + Int(sequence) % UpdateAccount.resultsKept)
            * 8
    }
    /// The offset of the number of queries with wrong answers.
    fileprivate static let wrongAnswers = result(of: 0, by: callersMax)
    /// The offset of the time at which the last result of any caller came.
    private static let latest = wrongAnswers + 8
    /// The offset of the number of pauses.
    package static let pauses = latest + 8
    /// Returns the offset of the time at which a pause ended; the pause's length is in the next word.
    package static func pause(_ number: UInt64) -> Int { pauses + 8 + Int(number % UInt64(pausesMax)) * 16 }
    /// The sheet's size, rounded up to whole cache lines.
    package static let size = (pause(UInt64(pausesMax - 1)) + 16 + 63) & ~63

    package init() throws {
        memory = try SharedMemoryRegion(name: "lockstep-sheet", size: Self.size)
        _ = try memory.allocate(Self.size - SharedMemoryRegion.firstAllocation)
    }

    /// The file descriptor through which the parent finds the memory.
    package var descriptor: Int32 { memory.descriptor }

    /// Notes that a caller has the result of an update.
    package func note(_ sequence: UInt64, _ result: UInt64, by caller: Int) {
        let region = memory.region
        region.store(result, at: Self.result(of: sequence, by: caller))
        region.storeReleasing(sequence, at: Self.acknowledged(by: caller))
        pauseLock.withLock { _ in notePause() }
    }

    private func notePause() {
        let region = memory.region
        let now = lockstep_monotonic_ns()
        let before = Int64(region.load(Self.latest))
        region.store(UInt64(now), at: Self.latest)
        guard before > 0, now - before >= Self.pauseMin else { return }
        let number = region.load(Self.pauses)
        region.store(UInt64(now), at: Self.pause(number))
        region.store(UInt64(now - before), at: Self.pause(number) + 8)
        region.storeReleasing(number + 1, at: Self.pauses)
    }

    /// Notes that the answer to a query was wrong.
    func noteWrongAnswer() { memory.region.store(memory.region.load(Self.wrongAnswers) + 1, at: Self.wrongAnswers) }
}

/// A member's sheet, as its parent reads it.
package struct SheetReading {
    private let memory: SharedPeerMemory
    private var pausesRead: UInt64 = 0

    /// Maps the sheet of a running process.
    package init(of process: pid_t, descriptor: Int32) throws {
        let path = "/proc/\(process)/fd/\(descriptor)"
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw ProgramFailure("\(path) cannot be opened: \(String(cString: strerror(errno))).") }
        defer { close(file) }
        memory = try SharedPeerMemory(descriptor: file, size: ProgressSheet.size)
    }

    /// The last updates whose results the callers have.
    package func acknowledged(callers: Int) -> [UInt64] {
        (0..<callers).map { memory.peerRegion.loadAcquiring(ProgressSheet.acknowledged(by: $0)) }
    }

    /// Returns the results of a caller's last updates, by number. The caller must have ended, possibly in the middle of
    /// writing another result.
    func lastResults(of caller: Int) -> [(sequence: UInt64, result: UInt64)] {
        let last = memory.peerRegion.loadAcquiring(ProgressSheet.acknowledged(by: caller))
        return (last - min(last, UInt64(UpdateAccount.resultsKept - 1))..<last).map { sequence in
            (sequence + 1, memory.peerRegion.loadAcquiring(ProgressSheet.result(of: sequence + 1, by: caller)))
        }
    }

    /// The number of queries with wrong answers.
    var wrongAnswers: UInt64 { memory.peerRegion.loadAcquiring(ProgressSheet.wrongAnswers) }

    /// The longest of the pauses that were not read before and ended after a time: 0 if there is none.
    package mutating func longestPause(endingAfter time: Int64) -> UInt64 {
        let ever = memory.peerRegion.loadAcquiring(ProgressSheet.pauses)
        defer { pausesRead = ever }
        return (pausesRead..<ever).reduce(0) { longest, number in
            let place = ProgressSheet.pause(number)
            let isAfter = memory.peerRegion.loadAcquiring(place) > UInt64(time)
            return isAfter ? max(longest, memory.peerRegion.loadAcquiring(place + 8)) : longest
        }
    }
}

import Testing

@testable import Lockstep
@testable import LockstepControlPlane

@Suite("The pace of states between hosts")
struct PacerTests {
    @Test(
        "A transfer uses most of a simulated link, and keeps its queue short enough for heartbeats",
        arguments: [10, 20, 100, 1000] as [Int64], [100_000, 5_000_000] as [Int64])
    func keepsTheQueueShort(megabits: Int64, roundTrip: Int64) {
        let (share, longestQueue) = transfer(megabits: megabits) { $0 + roundTrip }
        #expect(longestQueue < 60_000_000)
        #expect(share > 0.8)
    }

    @Test(
        "A receiver that runs only a third of the time is not taken for a narrow link",
        arguments: [100_000, 5_000_000] as [Int64])
    func outlastsPauses(roundTrip: Int64) {
        let period: Int64 = 30_000_000
        let (share, longestQueue) = transfer(megabits: 100) { sentAt in
            let arrival = sentAt + roundTrip
            let phase = arrival % period
            return phase <= period / 3 ? arrival : arrival - phase + period
        }
        #expect(longestQueue < 60_000_000)
        #expect(share > 0.7)
    }

    /// Returns the share of a simulated link that a transfer uses, and the longest wait for the link in nanoseconds.
    ///
    /// - Parameter confirmedAt: Returns the time of the confirmation of a chunk that has passed the link at some time.
    private func transfer(megabits: Int64, confirmedAt: (Int64) -> Int64) -> (share: Double, longestQueue: Int64) {
        let chunk = [UInt8](repeating: 0, count: 32 << 10)
        let chunkTime = Int64(chunk.count) * 8000 / megabits
        let count: Int64 = 2000
        var pacer = Pacer()
        for _ in 0..<count { _ = pacer.add(1, chunk) }
        var time: Int64 = 0
        var linkFreeAt: Int64 = 0
        var longestQueue: Int64 = 0
        var confirmations: [Int64] = []
        for _ in 0..<count {
            while pacer.next(at: time) != nil {
                linkFreeAt = max(linkFreeAt, time) + chunkTime
                longestQueue = max(longestQueue, linkFreeAt - time)
                confirmations.append(confirmedAt(linkFreeAt))
            }
            time = confirmations.removeFirst()
            _ = pacer.confirm(at: time)
        }
        return (Double(count * chunkTime) / Double(time), longestQueue)
    }

    @Test("A confirmation without a message is refused")
    func strayConfirmation() {
        var pacer = Pacer()
        let isAccepted = pacer.confirm(at: 1)
        #expect(!isAccepted)
    }
}

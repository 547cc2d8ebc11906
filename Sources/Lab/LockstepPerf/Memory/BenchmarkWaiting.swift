import Glibc
import LockstepFabric

/// Ways for a member to wait for another: polling, yielding and sleeping.
extension BenchmarkWords {
    private static let looksPerYield = 64

    /// Polls a condition, and yields now and then so that other members can run when processors are few.
    func look(until isSo: () -> Bool) {
        while true {
            fabric.poll()
            for _ in 0..<Self.looksPerYield where isSo() { return }
            sched_yield()
        }
    }

    /// Yields a few times, and sleeps only if the condition still does not hold.
    ///
    /// This measured fastest under sustained traffic: when processes outnumber processors, spinning starves the other
    /// members, and sleeping at once halves the rate.
    func yieldThenSleep(until isSo: () -> Bool) {
        for _ in 0..<Self.yieldsBeforeSleep {
            fabric.poll()
            if isSo() { return }
            sched_yield()
        }
        sleep(until: isSo)
    }

    private static let yieldsBeforeSleep = 20
}

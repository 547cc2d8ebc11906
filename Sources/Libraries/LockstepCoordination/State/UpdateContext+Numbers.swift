import Lockstep

extension UpdateContext {
    /// The number that gives the time in microseconds when ``version`` is added to it.
    ///
    /// Each history adds such a base to its versions. The sums exceed those of former histories, whose versions may repeat.
    var timeBase: UInt64 {
        let time = UInt64(max(now.nanoseconds, 0)) / 1000
        return time - min(time, version)
    }
}

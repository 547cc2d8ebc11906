/// Scheduler time slices, in nanoseconds: how long a thread may have to wait for a busy core.
package enum TimeSlice {
    /// The slice of threads that move bytes: a tenth of the kernel's default. It shortens the pause of calls during a
    /// join by a third, at equal throughput; shorter slices gained nothing.
    package static let ofMovers: Int64 = 300_000
}

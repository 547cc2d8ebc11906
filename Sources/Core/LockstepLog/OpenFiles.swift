import Glibc

/// The descriptors of this process.
package enum OpenFiles {
    /// Raises the soft limit to the hard limit, and returns the new limit.
    @discardableResult
    package static func raiseLimit() -> Int {
        var limit = rlimit()
        if getrlimit(Int32(RLIMIT_NOFILE.rawValue), &limit) == 0 {
            limit.rlim_cur = limit.rlim_max
            setrlimit(Int32(RLIMIT_NOFILE.rawValue), &limit)
        }
        return Int(getdtablesize())
    }
}

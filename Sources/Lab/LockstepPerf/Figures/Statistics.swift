import LockstepConsole

extension [UInt64] {
    var median: UInt64 { sorted()[count / 2] }
}

extension Double {
    /// This many bytes a second with three digits and the unit that fits.
    var asBytesPerSecond: String {
        let units: [(size: Double, name: String)] = [(1e9, "GB/s"), (1e6, "MB/s"), (1e3, "kB/s")]
        for unit in units where self >= 0.9995 * unit.size {
            return "\((self / unit.size).withThreeDigits) \(unit.name)"
        }
        return "\(withThreeDigits) B/s"
    }
}

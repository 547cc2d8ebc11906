import LockstepConsole

/// A measured ratio, and the highest or the lowest value that it should have.
struct Goal {
    let name: String
    let value: Double
    let bound: Double
    private var isLowerBound = false

    init(_ name: String, _ measured: UInt64, to reference: UInt64, atMost bound: Double) {
        (self.name, value, self.bound) = (name, Double(measured) / Double(max(1, reference)), bound)
    }

    init(_ name: String, _ measured: UInt64, to reference: UInt64, atLeast bound: Double) {
        self.init(name, measured, to: reference, atMost: bound)
        isLowerBound = true
    }

    var isMet: Bool { isLowerBound ? value >= bound : value <= bound }

    var text: String {
        "  \(name.rightPadded(to: 52))\(value.fixed(3).leftPadded(to: 8))   at \(isLowerBound ? "least" : "most") \(bound)\(isMet ? "" : ": missed")"
    }

    var json: JSONObject { ["name": name, "value": value, "bound": bound, "met": isMet] }
}

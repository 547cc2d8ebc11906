import LockstepConsole

/// A measured ratio, and the highest value that it should have.
struct Goal {
    let name: String
    let value: Double
    let bound: Double

    init(_ name: String, _ measured: UInt64, to reference: UInt64, atMost bound: Double) {
        (self.name, value, self.bound) = (name, Double(measured) / Double(max(1, reference)), bound)
    }

    var isMet: Bool { value <= bound }

    var text: String {
        "  \(name.rightPadded(to: 52))\(value.fixed(3).leftPadded(to: 8))   at most \(bound)\(isMet ? "" : ": missed")"
    }

    var json: JSONObject { ["name": name, "value": value, "bound": bound, "met": isMet] }
}

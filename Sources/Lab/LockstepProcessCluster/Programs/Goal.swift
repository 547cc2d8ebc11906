import LockstepConsole

/// A measured ratio, and the highest or the lowest value that it should have.
package struct Goal {
    package let name: String
    /// Nil if a figure is missing or zero, which means that its measurement has failed.
    package let value: Double?
    package let bound: Double
    private var isLowerBound = false

    package init(_ name: String, _ measured: UInt64?, to reference: UInt64?, atMost bound: Double) {
        self.name = name
        self.bound = bound
        if let measured, let reference, measured > 0, reference > 0 {
            value = Double(measured) / Double(reference)
        } else {
            value = nil
        }
    }

    package init(_ name: String, _ measured: UInt64?, to reference: UInt64?, atLeast bound: Double) {
        self.init(name, measured, to: reference, atMost: bound)
        isLowerBound = true
    }

    package var isMet: Bool {
        guard let value else { return false }
        return isLowerBound ? value >= bound : value <= bound
    }

    package var text: String {
        let figure = value?.fixed(3) ?? "none"
        let wanted = "at \(isLowerBound ? "least" : "most") \(bound)"
        return "  \(name.rightPadded(to: 60))\(figure.leftPadded(to: 8))   \(wanted)\(isMet ? "" : ": missed")"
    }

    package var json: JSONObject { ["name": name, "value": value, "bound": bound, "met": isMet] }
}

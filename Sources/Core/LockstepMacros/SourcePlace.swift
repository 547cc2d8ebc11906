/// A line of the user's source.
struct SourcePlace {
    /// The path as a string literal.
    let file: String
    let line: String

    /// The directive that moves the next line to this place.
    var directive: String { "#sourceLocation(file: \(file), line: \(line))" }

    /// Code whose errors the compiler reports at this place instead of in the expansion.
    func reporting(_ code: String) -> [String] {
        [directive, code, "#sourceLocation()"]
    }
}

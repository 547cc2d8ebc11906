import CLockstep
import Lockstep
import LockstepConsole

/// The arguments of a member that a program starts: pairs of a name and a value, as in `--cluster shop --callers 2`.
package struct MemberArguments {
    private let values: [String: String]

    /// Parses the words after the name of the command.
    package init(_ words: some Collection<String>) {
        let words = Array(words)
        let pairs = stride(from: 0, to: words.count - 1, by: 2).map { (String(words[$0].dropFirst(2)), words[$0 + 1]) }
        values = Dictionary(pairs) { _, last in last }
    }

    /// Returns the values as command-line words for a member.
    package static func words(_ values: KeyValuePairs<String, String>) -> [String] {
        values.flatMap { ["--\($0)", $1] }
    }

    /// The configuration of a member that ends with its parent: without one, its output has no reader.
    ///
    /// - Throws: `ProgramFailure` if a value is missing, and `ProgramExit` if the parent is gone.
    package func configurationOfChild() throws -> NodeConfiguration {
        try endWithParent()
        var configuration = NodeConfiguration(
            cluster: try text("cluster"), name: try text("name"), expecting: try number("expecting"))
        // The parent counts exclusions by the exits of its children.
        configuration.rejoin = .never
        return configuration
    }

    /// Lets this process end with the one that started it.
    ///
    /// - Throws: `ProgramExit` if the parent is already gone.
    package func endWithParent() throws {
        guard lockstep_die_with_parent(try number("parent")) == 0 else { throw ProgramExit.failure }
    }

    /// - Throws: `ProgramFailure` if there is no such value.
    package func text(_ name: String) throws -> String {
        guard let value = values[name] else {
            throw ProgramFailure("--\(name) is missing: only other programs start this one.")
        }
        return value
    }

    /// Returns a value as a list of comma-separated addresses.
    ///
    /// - Throws: `ProgramFailure` if there is no such value.
    package func addresses(_ name: String) throws -> [NodeAddress] {
        try text(name).split(separator: ",").compactMap { NodeAddress(String($0)) }
    }

    /// - Throws: `ProgramFailure` if there is no such number.
    package func number<Value: FixedWidthInteger>(_ name: String, as type: Value.Type = Value.self) throws -> Value {
        let text = try text(name)
        guard let value = Value(text) else { throw ProgramFailure("--\(name) is \"\(text)\" and no number.") }
        return value
    }
}

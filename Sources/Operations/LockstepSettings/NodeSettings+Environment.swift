import Glibc
import Lockstep
import LockstepFabric

extension NodeSettings {
    private static let fileVariable = "LOCKSTEP_SETTINGS_FILE"
    private static let fileBytesMax = 1 << 16

    /// Reads the variables `LOCKSTEP_…`, and the file of such variables that `LOCKSTEP_SETTINGS_FILE` names. The environment
    /// overrides the file. ``configuration()`` reports the mistakes.
    ///
    /// - Parameter environment: The variables; nil for those of this process.
    public init(environment: [String: String]? = nil) {
        var environment = environment ?? Self.processEnvironment
        if let path = environment.removeValue(forKey: Self.fileVariable) {
            do { read(try Self.contents(of: path), from: path) } catch { mistakes.append(error) }
        }
        for (variable, text) in environment.sorted(by: <) where !Self.isUnrelated(variable, text) {
            set(variable, to: Value(text: text, origin: "the environment"))
        }
    }

    /// True for the variables of other programs, of Lockstep's build, store and tools, and of a Kubernetes service named `lockstep…`.
    private static func isUnrelated(_ variable: String, _ text: String) -> Bool {
        if Setting.all.contains(where: { $0.variable == variable }) { return false }
        guard let words = variable.after("LOCKSTEP_")?.split(separator: "_") else { return true }
        let markers: Set<Substring> = [
            "DOCS", "QUICK", "RECORD", "REPLAY", "SERVE", "STORE", "STRICT", "SWIFT", "TEST", "SERVICE", "TCP",
            "UDP",
        ]
        return !markers.isDisjoint(with: words) || words.last == "PORT" && text.contains("://")
    }

    // Mistakes quote neither a line nor the value of an unknown variable: either may be a secret.
    private mutating func read(_ contents: String, from path: String) {
        let lines = contents.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(\.trimmed)
        for (number, line) in zip(1..., lines) where !line.isEmpty && !line.hasPrefix("#") {
            guard line.hasPrefix("LOCKSTEP_"), let (variable, text) = line.assignment,
                NodeConfiguration.isName(variable)
            else {
                return mistakes.append(
                    LockstepError(
                        .invalidConfiguration,
                        "Line \(number) of \(path) must be `LOCKSTEP_…=VALUE`, or begin with `#`."))
            }
            set(variable, to: Value(text: text.unquoted, origin: "\(path):\(number)"))
        }
    }

    /// Overrides a variable by a text of the form `LOCKSTEP_…=VALUE`.
    package mutating func override(with line: String) {
        let (variable, text) = line.assignment ?? (line, "")
        // A key of either kind replaces the environment's key of the other kind.
        for key in ["LOCKSTEP_KEY", "LOCKSTEP_KEY_FILE"] where variable.hasPrefix("LOCKSTEP_KEY") {
            if values[key]?.origin != "the program" { values[key] = nil }
        }
        set(variable, to: Value(text: text, origin: "the program"))
    }

    private mutating func set(_ variable: String, to value: Value) {
        let known = Setting.all.map(\.variable)
        guard !known.contains(variable) else { return values[variable] = value }
        let nearest = known.map { (distance: $0.difference(from: variable.prefix(64).uppercased()).count, name: $0) }
            .min { $0.distance < $1.distance }
        mistakes.append(
            LockstepError(
                .invalidConfiguration,
                "\(variable) from \(value.origin) is not a setting. Remove it, or did you mean \(nearest?.name ?? "")?")
        )
    }

    private static var processEnvironment: [String: String] {
        let entries = sequence(first: environ) { $0 + 1 }.prefix { $0.pointee != nil }
        return Dictionary(entries.compactMap { $0.pointee.flatMap { String(cString: $0).assignment } }) { first, _ in
            first
        }
    }

    private static func contents(of path: String) throws(LockstepError) -> String {
        let reason: String
        do {
            let bytes = try InputFile(path, waitsForWriter: false).read(upTo: fileBytesMax + 1)
            if bytes.count <= fileBytesMax { return String(decoding: bytes, as: UTF8.self) }
            reason = String(cString: strerror(EFBIG))
        } catch {
            reason = error.reason
        }
        throw LockstepError(
            .invalidConfiguration,
            "\(fileVariable) is \"\(path)\": \(reason). Name a readable file of at most \(fileBytesMax) bytes.")
    }
}

import LockstepStore

/// A parameter that `CONFIG SET` changes for all nodes, and that outlasts restarts.
enum Parameter: String, CaseIterable {
    case clusterEnabled = "cluster-enabled"
    case maxmemoryPolicy = "maxmemory-policy"
    case notifyKeyspaceEvents = "notify-keyspace-events"
    case sentinelName = "sentinel-name"
    case slowlogLogSlowerThan = "slowlog-log-slower-than"
    case slowlogMaxLen = "slowlog-max-len"

    /// The classes of events for which `A` stands.
    static let usualEventClasses = "g$lshzxetd"
    private static let slowEntriesMax = 100_000

    var defaultValue: String {
        switch self {
        case .clusterEnabled: "no"
        case .maxmemoryPolicy: Evictor.Policy.noeviction.rawValue
        case .notifyKeyspaceEvents: ""
        case .sentinelName: "mymaster"
        case .slowlogLogSlowerThan: "10000"
        case .slowlogMaxLen: "128"
        }
    }

    /// Checks a value, and returns it as `CONFIG GET` shows it.
    func normalize(_ value: String) throws(CommandError) -> String {
        func require(_ isValid: Bool, _ form: String) throws(CommandError) {
            guard isValid else { throw .configSet(rawValue, "The value must be \(form).") }
        }
        switch self {
        case .clusterEnabled: try require(["yes", "no"].contains(value), "yes or no")
        case .maxmemoryPolicy:
            try require(
                Evictor.Policy(rawValue: value) != nil,
                "one of " + Evictor.Policy.allCases.map(\.rawValue).joined(separator: ", "))
        case .sentinelName: try require(!value.isEmpty && !value.contains(where: \.isWhitespace), "one word")
        case .slowlogLogSlowerThan: try require(Int(value) != nil, "a number of microseconds")
        case .slowlogMaxLen:
            try require(
                Int(value).map((0...Self.slowEntriesMax).contains) == true, "a number up to \(Self.slowEntriesMax)")
        case .notifyKeyspaceEvents:
            let known = Self.usualEventClasses + "nKE"
            let letters = value.replacing("A", with: Self.usualEventClasses)
            try require(letters.allSatisfy(known.contains), "made of the letters A\(known)")
            return known.filter(letters.contains).replacing(Self.usualEventClasses, with: "A")
        }
        return value
    }
}

extension CommandError {
    static func configSet(_ name: String, _ reason: String) -> CommandError {
        CommandError("CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
    }
}

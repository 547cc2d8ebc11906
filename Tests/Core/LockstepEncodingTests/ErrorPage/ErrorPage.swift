import Foundation

/// The error messages of the libraries, read from their source. This file and `LiteralScanner` compile on their own.
struct ErrorPage {
    /// The targets whose sentences are help texts, diagnostics of the compiler, or the replies of another system's protocol.
    private static let omitted = [
        "LockstepCommand", "LockstepConsole", "LockstepMacros", "LockstepRedis",
    ]

    /// The error types that have codes.
    private static let types = [
        "LockstepError", "CollectiveError", "PipelineError", "ByzantineError",
    ]

    /// The files whose sentences are help texts.
    private static let helpFiles = [
        "LockstepMonitoring/Metrics/MetricFamily.swift", "LockstepSettings/Setting.swift",
        "LockstepPipelines/Dispatching/PipelineBoard.swift",
    ]

    /// The heading for literals whose enclosing code contains a marker. The first match wins.
    private static let headings: KeyValuePairs = [
        "require(": "LockstepError.invalidConfiguration",
        "noAnswer(": "LockstepError.noAnswer",
        "reading(orSaying": "LockstepError.decodingFailed",
        "problem(": "Key and certificate files",
        "LockstepError(code,": "LockstepError.countersExhausted",
        "WireError": "WireError",
        "ProtocolError": "ProtocolError",
        "malformed(": "Malformed control messages",
        "FabricError": "FabricError",
        "RendezvousError": "RendezvousError",
        "reject(": "RendezvousError",
        ".rejected(": "RendezvousError",
        ".system(": "FabricError",
        "DeterminismError": "DeterminismError",
        "LinearizabilityError": "LinearizabilityError",
        "ProcessError": "ProcessError",
        "TestClusterError": "TestClusterError",
    ]

    /// The heading for the remaining sentences, by a part of their file's path. The first match wins.
    private static let areas: KeyValuePairs = [
        "LockstepFabric/": "FabricError",
        "TLS": "TLS certificates and connections",
        "Rendezvous/": "RendezvousError",
        "/RendezvousError.swift": "RendezvousError",
        "LockstepFiles/": "FileError",
        "LockstepMount/": "Mounts",
        "LockstepStore/": "StoreError",
        "LockstepStreams/": "StreamError",
        "LockstepKafka/": "The Kafka port",
        "LockstepMirror/": "The mirror",
        "LockstepPipelines/": "PipelineError",
        "LockstepLibrary/": "The C library",
        "PlacementPlan": "LockstepError.invalidConfiguration",
    ]

    /// The messages under each heading.
    private(set) var messages: [String: Set<String>] = [:]
    /// The names of all values of `LockstepError.Code`.
    private(set) var codes: [String] = []

    init(sources: URL) throws {
        for folder in ["Core", "Libraries", "Services", "Operations", "Bindings"] {
            try addTargets(in: sources.appending(path: folder))
        }
    }

    private mutating func addTargets(in sources: URL) throws {
        let targets = try FileManager.default.contentsOfDirectory(atPath: sources.path)
        for target in targets where target.hasPrefix("Lockstep") && !Self.omitted.contains(target) {
            let folder = sources.appending(path: target)
            // The store's other files have the replies of Redis.
            let ending = target == "LockstepStore" ? "/StoreError.swift" : ".swift"
            for path in try FileManager.default.subpathsOfDirectory(atPath: folder.path) where path.hasSuffix(ending) {
                add(Array(try Data(contentsOf: folder.appending(path: path))), path: "\(target)/\(path)")
            }
        }
    }

    var markdown: String {
        let introduction = """
            # Error messages

            These are the messages of Lockstep's libraries, by error code or type. A message names the thing, its value,
            the bound and the next step. A ‹placeholder› stands for a value, or for another message of this page.
            The store's replies follow Redis, and are not listed here.

            `LOCKSTEP_RECORD=1 scripts/test --filter ErrorPageTests` writes this page from the source.

            """
        return messages.sorted { $0.key < $1.key }.reduce(introduction) { page, section in
            page + "\n## \(section.key)\n\n" + section.value.sorted().map { "- \($0)\n" }.joined()
        }
    }

    private mutating func add(_ source: [UInt8], path: String) {
        for literal in LiteralScanner.literals(in: source) {
            if path.hasSuffix("/LockstepError.swift"), literal.context.hasSuffix("= Code(") {
                codes.append(literal.text)
            }
            guard let heading = Self.heading(of: literal, path: path) else { continue }
            messages[heading, default: []].insert(literal.text)
        }
    }

    /// Returns nil for a literal that is not part of an error.
    private static func heading(of literal: LiteralScanner.Literal, path: String) -> String? {
        let context = literal.context
        guard literal.text.split(separator: " ").count > 2, literal.text.first != " " else { return nil }
        if context.contains("precondition") || context.contains("logger.") || context.hasSuffix("doing: ") {
            return nil
        }
        // A broken invariant is a message to a test, not to a user.
        if path.hasSuffix("Invariants.swift") || context.contains("func checkInvariants") { return nil }
        if context.contains("violations.append") { return nil }
        for type in types where context.contains(type) {
            guard let call = context.range(of: "\(type)(.") ?? context.range(of: "self.init(.") else { continue }
            return "\(type).\(context[call.upperBound...].prefix(while: \.isLetter))"
        }
        if let match = headings.first(where: { context.contains($0.key) }) { return match.value }
        if helpFiles.contains(path) || context.contains("Column(") { return nil }
        guard literal.text.hasSuffix(".") || context.contains("Error(") || context.contains(".lost(") else {
            return nil
        }
        return areas.first { path.contains($0.key) }?.value ?? "Other messages and parts of messages"
    }
}

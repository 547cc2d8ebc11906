import LockstepShards

/// A library of `FUNCTION LOAD`.
@Wire
package struct FunctionLibrary: Codable, Sendable {
    @Wire
    package struct Function: Codable, Sendable {
        package let name: ByteString
        package let description: ByteString?
        package let flags: [ByteString]
    }

    /// The most bytes of all sources together. They are part of the settings, which each node reads again and again.
    static let totalBytesMax = 1 << 20

    package let name: ByteString
    package let source: ByteString
    /// The key in the sandbox's cache. It differs from that of a script with the same source.
    let hash: ByteString
    /// The instructions of loading. Each call counts them as work, because a replica may have to load the library again.
    private(set) var work = 0
    package private(set) var functions: [Function] = []

    /// The source without the text of its first line.
    var body: [UInt8] { Array(source.bytes.drop { $0 != UInt8(ascii: "\n") }) }

    /// Runs a source, and notes the functions that it registers.
    package init(source: ByteString) throws {
        guard source.count <= Self.totalBytesMax else { throw Self.tooLarge }
        guard source.starts(with: "#!".utf8) else { throw CommandError("Missing library metadata") }
        guard let end = source.firstIndex(of: UInt8(ascii: "\n")) else {
            throw CommandError("Invalid library metadata")
        }
        let words = source.part(0..<end).description.filter { $0 != "\"" }.split(whereSeparator: \.isWhitespace)
        if let other = words.dropFirst().first(where: { !$0.lowercased().hasPrefix("name=") }) {
            throw CommandError("Invalid metadata value given: \(other)")
        }
        guard words.count > 1 else { throw CommandError("Library name was not given") }
        guard words.count == 2 else {
            throw CommandError("Invalid metadata value, name argument was given multiple times")
        }
        guard words[0].lowercased() == "#!lua" else {
            throw CommandError("Engine '\(words[0].dropFirst(2))' not found")
        }
        name = try Self.checked(ByteString(String(words[1].dropFirst("name=".count))), of: "Library")
        self.source = source
        hash = ByteString("library \(source.sha1)")
        let body = body
        do {
            let lua = try LuaSandbox()
            try lua.loadLibrary(body, hash: hash) { try register($0) }
            work = lua.instructionsUsed
        } catch let error as LuaSandbox.LimitExceeded {
            throw CommandError("FUNCTION LOAD timeout: the library takes more than \(error.limit).")
        }
        guard !functions.isEmpty else { throw CommandError("No functions registered") }
    }

    fileprivate static let tooLarge = CommandError(
        "The libraries may have \(totalBytesMax) bytes together. Delete a library.")

    private static func checked(_ name: ByteString, of kind: String) throws -> ByteString {
        guard !name.isEmpty, name.description.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
        else {
            throw CommandError(
                "\(kind) names can only contain letters, numbers, or underscores(_) and must be at least one character long"
            )
        }
        return name
    }

    private mutating func register(_ words: [ByteString]) throws {
        let flags = Array(words[2...])
        guard flags.allSatisfy({ ScriptHeader.knownFlags.contains($0.excerpt[...]) }) else {
            throw CommandError("unknown flag given")
        }
        guard function(named: words[0]) == nil else { throw CommandError("Function already exists in the library") }
        functions.append(
            Function(
                name: try Self.checked(words[0], of: "Function"), description: words[1].isEmpty ? nil : words[1],
                flags: flags))
    }

    /// Returns the function with a name in any case.
    func function(named name: ByteString) -> Function? {
        let wanted = name.uppercased
        return functions.first { $0.name.count == wanted.count && $0.name.uppercased == wanted }
    }
}

/// The effect of `FUNCTION LOAD`, `DELETE`, `FLUSH` or `RESTORE`.
package struct LibraryChange: Sendable {
    package private(set) var added: [FunctionLibrary] = []
    private var deleted: ByteString?
    private var flushes = false
    /// True if a library may be there already, or be gone already.
    package var isRepeatable = false

    package init(adding sources: [ByteString]) throws {
        added = try sources.map(FunctionLibrary.init(source:))

        isRepeatable = true
    }

    package init(_ words: [ByteString]) throws {
        var arguments = Arguments(words)
        switch arguments.option() {
        case "LOAD":
            isRepeatable = arguments.count > 1 && arguments.accept("REPLACE")
            guard arguments.count == 1 else {
                throw CommandError("Unknown option given: \(try arguments.next().excerpt)")
            }
            added = [try FunctionLibrary(source: arguments.next())]
        case "DELETE": deleted = try arguments.next()
        case "FLUSH":
            guard arguments.isEmpty || arguments.accept("SYNC") || arguments.accept("ASYNC") else {
                throw CommandError("FUNCTION FLUSH only supports SYNC|ASYNC option")
            }
            flushes = true
        default:
            var payload = try DumpPayload(arguments.next(), bytesMax: 2 * FunctionLibrary.totalBytesMax)
            let policy = arguments.option() ?? "APPEND"
            guard ["APPEND", "FLUSH", "REPLACE"].contains(policy) else {
                throw CommandError("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
            }
            flushes = policy == "FLUSH"
            isRepeatable = policy == "REPLACE"
            added = try payload.libraries().map(FunctionLibrary.init(source:))
        }
        try arguments.finish()
    }

    /// Returns true if some libraries show the effect of this `LOAD`, `DELETE` or `RESTORE` already.
    package func isApplied(to libraries: [FunctionLibrary]) -> Bool {
        guard !flushes, !libraries.contains(where: { $0.name == deleted }) else { return false }
        return added.allSatisfy { library in libraries.contains { $0.source == library.source } }
    }

    package func apply(to libraries: inout [FunctionLibrary]) throws {
        if let deleted, !isRepeatable, !libraries.contains(where: { $0.name == deleted }) {
            throw CommandError("Library not found")
        }
        libraries.removeAll { flushes || $0.name == deleted }
        for library in added {
            if isRepeatable { libraries.removeAll { $0.name == library.name } }
            for other in libraries {
                guard other.name != library.name else {
                    throw CommandError("Library '\(library.name.excerpt)' already exists")
                }
                if let common = library.functions.first(where: { other.function(named: $0.name) != nil }) {
                    throw CommandError("Function \(common.name.excerpt) already exists")
                }
            }
            libraries.append(library)
        }
        guard libraries.reduce(0, { $0 + $1.source.count }) <= FunctionLibrary.totalBytesMax else {
            throw FunctionLibrary.tooLarge
        }
    }
}

import LockstepStore

// The language of `ACL SETUSER`.
extension User {
    static let defaultName: ByteString = "default"

    /// The user `default` of a new store, who may do everything.
    static let initial = {
        var user = User(named: defaultName)
        user.isEnabled = true
        user.needsPassword = false
        user.rights.selectors[0].commands = [.init(allows: true, .all)]
        user.rights.selectors[0].keys = [.init("*", .both)]
        user.rights.selectors[0].channels = ["*"]
        return user
    }()

    /// Applies rules in their order. A selector in parentheses may take several of them.
    mutating func apply(_ rules: ArraySlice<ByteString>) throws {
        var rest = rules
        while var rule = rest.popFirst()?.bytes {
            while rule.first == UInt8(ascii: "("), rule.last != UInt8(ascii: ")") {
                guard let next = rest.popFirst() else {
                    throw CommandError(
                        "Unmatched parenthesis in acl selector starting at '\(ByteString(rule).excerpt)'.")
                }
                rule += [UInt8(ascii: " ")] + next.bytes
            }
            do {
                try apply(ByteString(rule))
            } catch {
                throw CommandError("Error in ACL SETUSER modifier '\(ByteString(rule).excerpt)': \(error.reason)")
            }
        }
    }

    private mutating func apply(_ rule: ByteString) throws(RuleError) {
        guard let sign = rule.first.map(Unicode.Scalar.init) else { return }
        switch (sign, rule.uppercased) {
        case (_, "ON"), (_, "OFF"): isEnabled = rule.uppercased == "ON"
        case (_, "NOPASS"), (_, "RESETPASS"):
            needsPassword = rule.uppercased == "RESETPASS"
            passwords = []
        case (_, "RESET"): self = User(named: name)
        case (_, "CLEARSELECTORS"): rights.selectors.removeSubrange(1...)
        // The store checks every payload.
        case (_, "SANITIZE-PAYLOAD"), (_, "SKIP-SANITIZE-PAYLOAD"): break
        case (">", _), ("#", _):
            let hash = try Self.hash(rule.afterSign, isHashed: sign == "#")
            if !passwords.contains(hash) { passwords.append(hash) }
            needsPassword = true
        case ("<", _), ("!", _):
            guard let index = try passwords.firstIndex(of: Self.hash(rule.afterSign, isHashed: sign == "!")) else {
                throw RuleError(reason: "The password you are trying to remove from the user does not exist")
            }
            passwords.remove(at: index)
        case ("(", _):
            var selector = Rights.Selector()
            for part in rule.afterSign.dropLast().split(separator: UInt8(ascii: " ")) {
                try selector.apply(ByteString(Array(part)))
            }
            rights.selectors.append(selector)
        default: try rights.selectors[0].apply(rule)
        }
    }

    private static func hash(_ text: ByteString, isHashed: Bool) throws(RuleError) -> ByteString {
        guard isHashed else { return text.sha256 }
        guard text.count == 64, text.allSatisfy("0123456789abcdef".utf8.contains) else {
            throw RuleError(
                reason:
                    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
        }
        return text
    }

    var flags: [String] { [isEnabled ? "on" : "off"] + (needsPassword ? [] : ["nopass"]) }

    /// The line of `ACL LIST`.
    var rules: String {
        let selectors = rights.selectors.map { selector in
            [
                selector.keyRules, selector.channels == ["*"] ? "" : "resetchannels", selector.channelRules,
                selector.commandRules,
            ].filter { !$0.isEmpty }.joined(separator: " ")
        }
        let parts: [[String]] = [
            ["user \(name)"], flags, passwords.map { "#\($0)" }, [selectors[0]],
            selectors.dropFirst().map { "(\($0))" },
        ]
        return parts.joined().joined(separator: " ")
    }
}

private struct RuleError: Error {
    let reason: String

    static let syntax = RuleError(reason: "Syntax error")
    static let unknownName = RuleError(reason: "Unknown command or category name in ACL")
}

extension ByteString {
    fileprivate var afterSign: ByteString { part(1..<count) }

    var hasSpaceOrZero: Bool { contains { $0 == 0 || Character(Unicode.Scalar($0)).isWhitespace && $0 < 128 } }
}

extension Rights.Selector {
    fileprivate mutating func apply(_ rule: ByteString) throws(RuleError) {
        guard !rule.hasSpaceOrZero else { throw .syntax }
        switch (Unicode.Scalar(rule[0]), rule.uppercased) {
        case (_, "ALLKEYS"), (_, "~*"): keys = [.init("*", .both)]
        case (_, "RESETKEYS"): keys = []
        case (_, "ALLCHANNELS"), (_, "&*"): channels = ["*"]
        case (_, "RESETCHANNELS"): channels = []
        case (_, "ALLCOMMANDS"), (_, "+@ALL"): commands = [.init(allows: true, .all)]
        case (_, "NOCOMMANDS"), (_, "-@ALL"): commands = []
        // Valkey 9 lists this rule for each user. Its rules for single databases are refused.
        case (_, "ALLDBS"): break
        case ("~", _), ("%", _): try addKeys(rule)
        case ("&", _):
            guard channels != ["*"] else {
                throw RuleError(
                    reason:
                        "The user has all channels already. Try 'resetchannels' to start with an empty list of channels"
                )
            }
            if !channels.contains(rule.afterSign) { channels.append(rule.afterSign) }
        case ("+", _), ("-", _):
            try addCommands(rule.afterSign.description.lowercased(), allowing: rule[0] == UInt8(ascii: "+"))
        default: throw .syntax
        }
    }

    private mutating func addKeys(_ rule: ByteString) throws(RuleError) {
        let accesses: [ByteString: KeyAccess] = ["": .both, "%R": .read, "%W": .write, "%RW": .both, "%WR": .both]
        let tilde = rule.firstIndex(of: UInt8(ascii: "~")) ?? rule.count
        guard let access = accesses[rule.part(0..<tilde).uppercased] else { throw .syntax }
        guard keyRules != "~*" else {
            throw RuleError(
                reason: "The user has all keys already. Try 'resetkeys' to start with an empty list of patterns")
        }
        let pattern = rule.part(min(tilde + 1, rule.count)..<rule.count)
        if let index = keys.firstIndex(where: { $0.pattern == pattern }) {
            keys[index].access.formUnion(access)
        } else {
            keys.append(.init(pattern, access))
        }
    }

    private mutating func addCommands(_ text: String, allowing: Bool) throws(RuleError) {
        let subject = try Self.subject(text, allowing: allowing)
        commands.removeAll { rule in
            if case .command(let name, _) = rule.subject, name == text { true } else { rule.subject == subject }
        }
        commands.append(.init(allows: allowing, subject))
    }

    /// Accepts the commands and subcommands that only Valkey has, so that the rules of an existing server can be copied.
    private static func subject(_ text: String, allowing: Bool) throws(RuleError) -> Rights.CommandRule.Subject {
        if text.hasPrefix("@"), let category = CommandCategory(rawValue: String(text.dropFirst())) {
            return .category(category)
        }
        let parts = text.split(separator: "|", omittingEmptySubsequences: false).map(String.init)
        let command = NodeCommands.known.first { $0.name == parts[0] }
        guard command != nil || NodeCommands.absent.contains(parts[0]) || NodeCommands.absentOfRedis.contains(parts[0])
        else { throw .unknownName }
        guard parts.count <= 2 || command?.subcommands[ByteString(parts[1]).uppercased] != nil else {
            throw .unknownName
        }
        guard parts.count <= 2 else { throw RuleError(reason: "Allowing first-arg of a subcommand is not supported") }
        guard parts.count == 2 else { return .command(text, firstArgument: nil) }
        let first = ByteString(parts[1]).uppercased
        let hasSubcommands = command?.subcommands.isEmpty == false
        let isSubcommand =
            command?.subcommands[first] != nil || NodeCommands.absentSubcommands.contains(parts[1])
            || parts[0] == "cluster"
        guard hasSubcommands ? isSubcommand : allowing || command == nil else { throw .unknownName }
        return .command(parts[0], firstArgument: first)
    }

    var keyRules: String {
        keys.map { ($0.access == .both ? "" : $0.access == .read ? "%R" : "%W") + "~\($0.pattern)" }.joined(
            separator: " ")
    }
    var channelRules: String { channels.map { "&\($0)" }.joined(separator: " ") }

    var commandRules: String {
        let all = commands.first?.subject == .all ? commands : [.init(allows: false, .all)] + commands
        return all.map { rule in
            let name =
                switch rule.subject {
                case .all: "@all"
                case .category(let category): "@\(category.rawValue)"
                case .command(let name, let first): name + (first.map { "|\($0)".lowercased() } ?? "")
                }
            return (rule.allows ? "+" : "-") + name
        }.joined(separator: " ")
    }
}

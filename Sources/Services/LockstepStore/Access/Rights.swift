import LockstepShards

/// The commands, keys and channels that a user may use. One selector must allow all of a command.
@Wire
package struct Rights: Codable, Sendable {
    @Wire
    package struct Selector: Codable, Sendable {
        /// The rules for commands, of which the last that matches decides.
        package var commands: [CommandRule] = []
        package var keys: [KeyRule] = []
        package var channels: [ByteString] = []

        package init() {}
    }

    @Wire
    package struct CommandRule: Codable, Sendable {
        @Wire
        package enum Subject: Codable, Sendable, Equatable {
            case all
            case category(CommandCategory)
            /// A command in lower case, and its first argument in upper case.
            case command(String, firstArgument: ByteString?)
        }

        package let allows: Bool
        package let subject: Subject

        package init(allows: Bool, _ subject: Subject) {
            self.allows = allows
            self.subject = subject
        }
    }

    @Wire
    package struct KeyRule: Codable, Sendable {
        package let pattern: ByteString
        package var access: KeyAccess

        package init(_ pattern: ByteString, _ access: KeyAccess) {
            self.pattern = pattern
            self.access = access
        }
    }

    /// The reason why a user may not run a command.
    @Wire
    package struct Denial: Codable, Sendable {
        package enum Reason: Int, Codable, Sendable { case command, key, channel }

        package let user: ByteString
        package let reason: Reason
        package let object: ByteString

        /// The text for the client, which names no key and no channel.
        package var message: String { reason == .command ? details : "No permissions to access a \(reason)" }
        package var details: String {
            "User \(user) has no permissions to \(reason == .command ? "run" : "access") the '\(object.excerpt)' \(reason)"
        }
    }

    package let user: ByteString
    /// The root selector, and then the others.
    package var selectors = [Selector()]

    package init(of user: ByteString) { self.user = user }

    /// True if no command needs a check.
    package var areComplete: Bool {
        selectors.contains {
            $0.commands.last?.subject == .all && $0.commands.last?.allows == true && $0.allowsAllKeys(.both)
                && $0.channels.contains("*")
        }
    }

    /// Returns nil if the user may run a command, which must have its arity.
    package func denial(of command: Command, _ words: [ByteString]) -> Denial? {
        let denials = selectors.compactMap { $0.denial(of: command, words) }
        guard denials.count == selectors.count, let nearest = denials.max(by: { $0.0.rawValue < $1.0.rawValue }) else {
            return nil
        }
        return Denial(user: user, reason: nearest.0, object: nearest.1)
    }

    package func mayRead(_ key: ByteString) -> Bool { selectors.contains { $0.allows(.read, of: key) } }

    package func mayUse(channel: ByteString, isPattern: Bool) -> Bool {
        selectors.contains { $0.allows(channel: channel, isPattern: isPattern) }
    }
}

extension Rights.Selector {
    fileprivate func denial(of command: Command, _ words: [ByteString]) -> (Rights.Denial.Reason, ByteString)? {
        let fullName = command.fullName(in: words)
        let rule = commands.last { rule in
            switch rule.subject {
            case .all: true
            case .category(let category): category.contains(fullName, of: command)
            case .command(let name, let first):
                name == command.name && (first == nil || first == words.dropFirst().first?.uppercased)
            }
        }
        guard rule?.allows == true else { return (.command, ByteString(fullName)) }
        let accesses = command.accesses(in: words)
        for (index, key) in command.keys(in: words).enumerated()
        where !allows(accesses[min(index, accesses.count - 1)], of: key) { return (.key, key) }
        switch command.name {
        case "sort", "sort_ro":
            // A malformed command gets its error when it runs.
            let patterns: [ByteString] =
                (try? SortOptions(words, mayStore: true)).map { $0.projections + [$0.weights ?? ""] } ?? []
            return allowsAllKeys(.read) ? nil : patterns.first { $0.contains(UInt8(ascii: "*")) }.map { (.key, $0) }
        case "sync", "monitor": return allowsAllKeys(.read) ? nil : (.key, "*")
        case "flushall", "flushdb", "swapdb": return allowsAllKeys(.write) ? nil : (.key, "*")
        case "publish", "spublish": return allows(channel: words[1], isPattern: false) ? nil : (.channel, words[1])
        case "subscribe", "ssubscribe", "psubscribe":
            return words.dropFirst().first { !allows(channel: $0, isPattern: command.name == "psubscribe") }.map {
                (.channel, $0)
            }
        default: return nil
        }
    }

    fileprivate func allowsAllKeys(_ access: KeyAccess) -> Bool {
        keys.contains { $0.pattern == "*" && $0.access.contains(access) }
    }

    fileprivate func allows(_ access: KeyAccess, of key: ByteString) -> Bool {
        keys.contains { $0.access.contains(access) && Glob($0.pattern).matches(key) }
    }

    fileprivate func allows(channel: ByteString, isPattern: Bool) -> Bool {
        channels.contains { isPattern ? $0 == "*" || $0 == channel : Glob($0).matches(channel) }
    }
}

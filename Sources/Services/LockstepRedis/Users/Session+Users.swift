import Lockstep
import LockstepServing
import LockstepStore

// `AUTH`, `ACL`, and the check of each command.
extension Session {
    /// The most bytes of the rules of all users. They are part of the settings, which each node reads again and again.
    private static let ruleBytesMax = 512 << 10

    /// The rights of the client; nil if no command needs a check.
    var rights: Rights? { subscriber.rights }

    func mayRun(_ command: Command, _ words: [ByteString]) -> Bool { rights?.denial(of: command, words) == nil }

    func checkRights(to command: Command, _ words: [ByteString]) throws(CommandError) {
        guard let denial = rights?.denial(of: command, words) else { return }
        log(denial, context: transaction == nil ? "toplevel" : "multi")
        throw CommandError(code: "NOPERM", denial.message)
    }

    func log(_ denial: Rights.Denial, context: String) {
        server.accessLog.add(
            .init(reason: "\(denial.reason)", context: context, object: denial.object.excerpt, user: userName.excerpt),
            of: String(summary.dropLast()))
    }

    /// Makes the client the user `default`, who is logged in unless a password is needed.
    func logOut() {
        let user = server.users[User.defaultName]
        isAuthenticated = user?.isEnabled == true && user?.needsPassword == false
        userName = User.defaultName
        applyRights()
    }

    /// Takes the present rights of the client's user. Ends the connection if that user is gone, or may no longer get its messages.
    func applyRights() {
        let present = server.users[userName]?.rights ?? Rights(of: userName)
        subscriber.rights = present.areComplete ? nil : present
        guard isAuthenticated, let rights else { return }
        let keepsTopics = subscriber.topics.allSatisfy {
            rights.mayUse(channel: $0.name, isPattern: $0.kind == .pattern)
        }
        let keepsMonitoring =
            server.monitors[id] == nil || table.command(named: "monitor").map { mayRun($0, ["monitor"]) } == true
        guard server.users[userName] == nil || !keepsTopics || !keepsMonitoring else { return }
        // A client that deletes its own user still gets the reply.
        if isDeletingUsers { isLeaving = true } else { connection.close() }
    }

    func authenticate(user name: ByteString?, password: ByteString) async throws(CommandError) {
        guard name != nil || server.users[User.defaultName]?.needsPassword != false else {
            throw CommandError(
                "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let name = name ?? User.defaultName
        func isAccepted() -> Bool { server.users[name]?.accepts(password) == true }
        // Another node may just have added the password.
        if !isAccepted() { await server.settings.refresh() }
        guard isAccepted() else {
            server.accessLog.add(
                .init(reason: "auth", context: "toplevel", object: "AUTH", user: name.excerpt),
                of: String(summary.dropLast()))
            throw CommandError(code: "WRONGPASS", "invalid username-password pair or user is disabled.")
        }
        guard PortConfiguration.recognize(connection.channel) else {
            throw CommandError("max number of clients reached")
        }
        isAuthenticated = true
        userName = name
        applyRights()
    }

    // MARK: - ACL

    func manageUsers(_ arguments: inout Arguments) async throws {
        await server.settings.refresh()
        let users = server.users.values.sorted { $0.name < $1.name }
        switch arguments.option() {
        case "WHOAMI": reply.string(userName)
        case "USERS": reply.strings(users.map(\.name))
        case "LIST": reply.strings(users.map { ByteString($0.rules) })
        case "GETUSER": if let user = try server.users[arguments.next()] { describe(user) } else { reply.null() }
        case "SETUSER": try await setUser(arguments.next(), arguments.rest())
        case "DELUSER": try await deleteUsers(Set(arguments.rest()))
        case "CAT": try listCategory(&arguments)
        case "LOG": try server.accessLog.answer(&arguments, to: &connection.reply)
        case "DRYRUN":
            let name = try arguments.next()
            let words = Array(arguments.rest())
            guard let user = server.users[name] else { throw CommandError("User '\(name.excerpt)' not found") }
            guard table.command(named: words[0]) != nil else {
                throw CommandError("Command '\(words[0].excerpt)' not found")
            }
            if let denial = try user.rights.denial(of: table.command(of: words), words) {
                reply.string(ByteString(denial.details))
            } else {
                reply.ok()
            }
        case "GENPASS":
            let bits = arguments.isEmpty ? 256 : try arguments.integer()
            guard (1...4096).contains(bits) else {
                throw CommandError(
                    "ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
                )
            }
            reply.string(
                ByteString(hexadecimal: (0...bits / 8).map { _ in UInt8.random(in: 0 ... .max) }).part(
                    0..<(bits + 3) / 4))
        // `SAVE` has nothing to do, because each change is durable.
        default: reply.ok()
        }
    }

    private func setUser(_ name: ByteString, _ rules: ArraySlice<ByteString>) async throws {
        guard !name.hasSpaceOrZero else { throw CommandError("Usernames can't contain spaces or null characters") }
        let tooLarge = CommandError(
            "The rules of all users may have \(Self.ruleBytesMax) bytes together. Use wider patterns.")
        guard Array(rules).byteCount <= Self.ruleBytesMax else { throw tooLarge }
        let ownPassword = name == User.defaultName ? server.passwordHash : nil
        try await server.settings.change { settings in
            var user = server.users(in: settings)[name] ?? User(named: name)
            try user.apply(rules)
            if let ownPassword, user.isEnabled, !user.passwords.contains(ownPassword) {
                throw CommandError(
                    "The user 'default' always has the password with which a node was started. Change that password, or turn the user off."
                )
            }
            user.passwords.removeAll { $0 == ownPassword }
            settings.users = settings.users.filter { $0.name != name } + [user]
            guard settings.users.reduce(0, { $0 + $1.rules.utf8.count }) <= Self.ruleBytesMax else { throw tooLarge }
            try checkAdministrator(in: settings)
        }
        reply.ok()
    }

    private func deleteUsers(_ names: Set<ByteString>) async throws {
        guard !names.contains(User.defaultName) else { throw CommandError("The 'default' user cannot be removed") }
        var count = 0
        isDeletingUsers = true
        defer { isDeletingUsers = false }
        try await server.settings.change { settings in
            count = settings.users.count { names.contains($0.name) }
            settings.users.removeAll { names.contains($0.name) }
            try checkAdministrator(in: settings)
        }
        reply.integer(count)
    }

    /// Throws if no user could log in and change the users. Unlike in Redis, a restart would not undo that.
    private func checkAdministrator(in settings: ServerSettings) throws {
        let words: [ByteString] = ["acl", "setuser", User.defaultName]
        let command = try table.command(of: words)
        let canLogIn = server.users(in: settings).values.filter {
            $0.isEnabled && !($0.needsPassword && $0.passwords.isEmpty)
        }
        guard canLogIn.contains(where: { $0.rights.denial(of: command, words) == nil }) else {
            throw CommandError("No user could run ACL SETUSER after this change. Create such a user first.")
        }
    }

    private func describe(_ user: User) {
        func describe(_ selector: Rights.Selector) {
            reply.field("commands", ByteString(selector.commandRules))
            reply.field("keys", ByteString(selector.keyRules))
            reply.field("channels", ByteString(selector.channelRules))
        }
        reply.map(6)
        reply.string("flags")
        reply.strings(user.flags.map { ByteString($0) })
        reply.string("passwords")
        reply.strings(user.passwords)
        describe(user.rights.selectors[0])
        reply.string("selectors")
        reply.array(user.rights.selectors.count - 1)
        for selector in user.rights.selectors.dropFirst() {
            reply.map(3)
            describe(selector)
        }
    }

    private func listCategory(_ arguments: inout Arguments) throws {
        guard !arguments.isEmpty else { return reply.strings(CommandCategory.allCases.map { ByteString($0.rawValue) }) }
        let name = try arguments.next().excerpt
        try arguments.finish()
        guard let category = CommandCategory(rawValue: name.lowercased()) else {
            throw CommandError("Unknown category '\(name)'")
        }
        let names = NodeCommands.known.flatMap { command in
            let all =
                command.subcommands.isEmpty
                ? [command.name] : command.subcommands.keys.map { command.fullName(in: ["", $0]) }
            return all.filter { category.contains($0, of: command) }
        }
        reply.strings(names.sorted().map { ByteString($0) })
    }
}

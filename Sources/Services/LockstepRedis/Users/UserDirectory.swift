@_spi(Services) import Lockstep
import LockstepStore
import Synchronization

/// The users of a store, for the other ports of its node. It has none until its ``RedisServer`` knows them.
package final class UserDirectory: Sendable {
    private let users = Mutex<[ByteString: User]>([:])
    private let table = CommandTable(Command.all)

    package init() {}

    func replace(by new: [ByteString: User]) { users.withLock { $0 = new } }

    package var isKnown: Bool { users.withLock { !$0.isEmpty } }

    package func accepts(_ name: String, password: [UInt8]?) -> Bool {
        users.withLock { $0[ByteString(name)] }?.accepts(password.map { ByteString($0) }) == true
    }

    /// Returns true if a user may run a command.
    package func allows(_ command: @autoclosure () -> [String], for name: String) -> Bool {
        guard let rights = users.withLock({ $0[ByteString(name)]?.rights }) else { return false }
        if rights.areComplete { return true }
        var table = table
        let words = command().map { ByteString($0) }
        // No user may run a malformed command.
        return (try? table.command(of: words)).map { rights.denial(of: $0, words) == nil } == true
    }
}

extension User {
    func accepts(_ password: ByteString?) -> Bool {
        guard isEnabled, needsPassword else { return isEnabled }
        guard let hash = password?.sha256 else { return false }
        return passwords.contains { $0.description.isPassword(guessedAs: hash) }
    }
}

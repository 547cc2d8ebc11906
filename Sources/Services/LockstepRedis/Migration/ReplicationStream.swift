import Lockstep
import LockstepStore
import NIOCore

/// Cuts the bytes that a primary sends after its dump into commands.
struct ReplicationStream {
    /// A place between two commands, as `PSYNC` names it, with the database that is selected there.
    struct Position {
        var id: String
        var offset: Int
        var database: Int
        /// True between `MULTI` and `EXEC`.
        var isInTransaction = false

        var text: ByteString { ByteString("\(id) \(offset) \(database)" + (isInTransaction ? " multi" : "")) }
    }

    struct Step {
        let words: [ByteString]
        /// Nil for a command that the store does not have.
        let command: Command?
        /// The position after the command.
        let position: Position

        /// True for a command that changes no data.
        var isIgnored: Bool {
            ["ping", "replconf", "publish", "spublish", "script", "multi", "exec"].contains(command?.name)
        }
    }

    private(set) var position: Position
    private(set) var receivedOffset: Int
    private var parser = CommandParser()
    private var table = CommandTable(NodeCommands.known)
    private var input = ByteBuffer()
    /// The commands of a transaction whose end has not arrived. A primary that dies must not leave half of them in the store.
    private var held: [Step] = []

    init(at position: Position) {
        self.position = position
        receivedOffset = position.offset
    }

    /// Takes further bytes, and returns the commands that they complete.
    mutating func read(_ bytes: [UInt8]) throws -> [Step] {
        input.discardReadBytes()
        input.writeBytes(bytes)
        receivedOffset += bytes.count
        var steps: [Step] = []
        while let words = try parser.next(from: &input) {
            // The follower stops when it is the turn of an unknown command.
            let command = try? table.command(of: words)
            position.offset = receivedOffset - input.readableBytes
            position.database = command?.selectedDatabase(in: words) ?? position.database
            if command?.name == "multi" || command?.name == "exec" {
                position.isInTransaction = command?.name == "multi"
            }
            held.append(Step(words: words, command: command, position: position))
            if !position.isInTransaction { steps += exchange(&held, with: []) }
        }
        return steps
    }
}

extension ReplicationStream.Position {
    init?(text: ByteString) {
        let words = [String](words: text.description)
        guard words.count >= 3, let offset = Int(words[1]), let database = Int(words[2]) else { return nil }
        self.init(id: words[0], offset: offset, database: database, isInTransaction: words.count > 3)
    }
}

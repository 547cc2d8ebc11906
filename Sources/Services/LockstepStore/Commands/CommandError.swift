/// The error reply of a command. The texts are Valkey's, because clients and their tests match them.
package struct CommandError: Error, Equatable, CustomStringConvertible {
    /// The reply without its leading minus: a code in capitals, and a message.
    package let text: String
    /// True if a valid command has met a limit of the store or a rule of shards. A client cannot always foresee that, so the whole
    /// transaction or script is undone.
    private(set) var isLimit = false

    package var description: String { text }

    init(text: String) { self.text = text }

    package init(code: String = "ERR", _ message: String) { text = "\(code) \(message)" }

    /// Returns an error for which ``isLimit`` is true.
    static func limit(code: String = "ERR", _ message: String) -> CommandError {
        var error = CommandError(code: code, message)
        error.isLimit = true
        return error
    }

    /// Throws the error, for use after `??`.
    package func thrown<Value>() throws(CommandError) -> Value { throw self }

    package static let syntax = CommandError("syntax error")
    package static let notInteger = CommandError("value is not an integer or out of range")
    package static let noScript = CommandError(code: "NOSCRIPT", "No matching script.")
    static let notFloat = CommandError("value is not a valid float")
    static let notPositive = CommandError("value is out of range, must be positive")
    static let noSuchKey = CommandError("no such key")
    static let wrongType = CommandError(code: "WRONGTYPE", "Operation against a key holding the wrong kind of value")
    static func noMemoryForReply(above bytes: Int) -> CommandError {
        limit(
            code: "OOM", "This node has no memory for a reply of more than \(bytes) bytes. Ask for the data in parts.")
    }

    static let diskNearlyFull = limit(
        code: "OOM", "command not allowed while a disk is nearly full. Delete data, or make room.")
    package static let importRunning = limit(code: "READONLY", StoreError.importRunning.description)
    static let loading = limit(
        code: "LOADING",
        "An import or `lockstep undo` has loaded only a part of the keys. Wait for it, or run it again.")
    static let outOfMemory = limit(code: "OOM", "command not allowed when used memory > 'maxmemory'.")
    static let stringTooLong = limit("string exceeds maximum allowed size (proto-max-bulk-len)")
    static let replyTooLong = limit(
        "The reply would exceed \(Reply.bytesMax >> 20) MiB. The command has run; ask for the data in parts.")
    static let replyTooLongToRun = limit(
        "The reply would exceed \(Reply.bytesMax >> 20) MiB, so nothing was changed. Ask for the data in parts.")
    static let lostPage = limit(
        "The value has lost some of its elements in a repair of the shards. Delete its key, or restore it from a backup."
    )
    static let tooMuchWork = limit(
        "The command, or its transaction, would take about a minute or longer, so the command has not run. Split the work."
    )

    package static func arity(of command: String) -> CommandError {
        CommandError("wrong number of arguments for '\(command)' command")
    }

    /// Returns the reply of `EXEC` for a transaction that has met a limit.
    static func discarded(because error: CommandError) -> CommandError {
        CommandError(code: "EXECABORT", "Transaction discarded because of: \(error.text)")
    }

    static func notLocal(_ key: ByteString) -> CommandError {
        limit(
            "The key '\(key.excerpt)' is in another shard. Declare the key, or give it the hash tag of a declared key.")
    }
}

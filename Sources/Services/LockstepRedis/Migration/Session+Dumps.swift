import Lockstep
import LockstepStore
import Logging

// The part of replication that `valkey-cli --rdb` uses.
extension Session {
    private static let noReplicas = CommandError(
        "The store takes no replica. Use `valkey-cli --rdb`, or `lockstep store export`.")

    func configureDump(_ arguments: inout Arguments) throws {
        while let option = arguments.option() {
            guard option == "CAPA" || option == "RDB-ONLY" else { throw Self.noReplicas }
            if try arguments.next() == "1" { wantsOnlyDump = true }
        }
        reply.ok()
    }

    /// Answers `SYNC` with a dump that ends with a random mark, because its size is unknown at its start.
    func sendDump() async throws {
        guard wantsOnlyDump else { throw Self.noReplicas }
        let mark = ByteString(Int.random(in: 0 ... .max)).sha1
        connection.flush()
        connection.send(Array("$EOF:\(mark)\r\n".utf8))
        isLeaving = true
        do {
            // A large value takes long to be joined and written.
            try await Task.detached { [namespace = server.namespace, connection] in
                _ = try await Exporter(namespace).export(commandsTo: nil) { try await connection.sendAndDrain($0) }
            }.value
            connection.send(mark.bytes)
        } catch {
            server.node.logger.warning("a client has not got its dump", metadata: ["reason": "\(error)"])
        }
    }
}

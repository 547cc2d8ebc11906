import Lockstep
import LockstepStore
import NIOCore
import NIOPosix

/// A server of Redis or Valkey, and the credentials of its replicas.
package struct Primary {
    let address: NodeAddress
    let user: String?
    let password: String?

    package init(at address: NodeAddress, user: String?, password: String?) {
        self.address = address
        self.user = user
        self.password = password
    }
}

/// A connection on which this process is a replica of a primary.
final class PrimaryLink {
    private static let lineBytesMax = 4096
    private static let infoBytesMax = 1 << 20

    let input = Spool()
    private let channel: any Channel
    private var acknowledgments: RepeatedTask?

    init(to primary: Primary) async throws {
        do {
            channel = try await ClientBootstrap(group: RedisLoop.eventLoop).channelInitializer { [input] in
                $0.pipeline.addHandler(input)
            }
            .connect(host: primary.address.host, port: primary.address.port).get()
        } catch {
            throw MigrationError(
                "No server answers at \(primary.address). Check the address and the firewall.", isOfLink: true)
        }
        if let password = primary.password { _ = try await call(["AUTH", primary.user ?? "default", password]) }
    }

    deinit {
        acknowledgments?.cancel()
        channel.close(promise: nil)
    }

    private static func send(_ words: [String], on channel: any Channel) {
        var command = Reply()
        command.strings(words.map { ByteString($0) })
        channel.writeAndFlush(ByteBuffer(bytes: command.bytes), promise: nil)
    }

    /// Returns the next line that is not empty. A primary sends empty lines while it prepares a dump.
    private func line() async throws -> String {
        var bytes: [UInt8] = []
        while bytes.count < Self.lineBytesMax {
            let byte = try await input.read(atMost: 1)[0]
            if byte == UInt8(ascii: "\n"), !bytes.isEmpty { break }
            if byte >= UInt8(ascii: " ") { bytes.append(byte) }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func call(_ words: [String]) async throws -> String {
        Self.send(words, on: channel)
        let reply = try await line()
        guard !reply.hasPrefix("-") else {
            throw MigrationError(
                "The primary refuses \(words[0]): \(reply.dropFirst()) Check --password-file, and the rights of --user.",
                isOfLink: reply.hasPrefix("-LOADING") || reply.hasPrefix("-NOMASTERLINK"))
        }
        return reply
    }

    private static func unexpected(_ line: String) -> MigrationError {
        MigrationError("The server has sent \"\(line.prefix(80))\". Name a server of Redis or Valkey.")
    }

    /// Returns the fields of `INFO`.
    func info() async throws -> [String: String] {
        let header = try await call(["INFO", "all"])
        guard let size = Int(header.dropFirst()), size <= Self.infoBytesMax else { throw Self.unexpected(header) }
        var bytes: [UInt8] = []
        while bytes.count < size { bytes += try await input.read(atMost: size - bytes.count) }
        let fields = [String](words: String(decoding: bytes, as: UTF8.self)).map {
            $0.split(separator: ":", maxSplits: 1)
        }
        return Dictionary(fields.filter { $0.count == 2 }.map { (String($0[0]), String($0[1])) }) { $1 }
    }

    /// Asks for the stream after a position. Returns the position at which the stream begins, and a dump if that is another one.
    func synchronize(after known: ReplicationStream.Position?, _ progress: Progress) async throws -> (
        position: ReplicationStream.Position, dump: DumpFile?
    ) {
        _ = try await call(["REPLCONF", "capa", "eof", "capa", "psync2"])
        // Valkey sends no field that expires to a replica of an earlier version. Redis refuses the option.
        _ = try? await call(["REPLCONF", "version", "9.0.0"])
        let reply = try await call(["PSYNC", known?.id ?? "?", "\(known.map { $0.offset + 1 } ?? -1)"])
        let words = [String](words: reply)
        if var position = known, words.count == 2, words[0] == "+CONTINUE" {
            position.id = words[1]
            return (position, nil)
        }
        guard words.count == 3, words[0] == "+FULLRESYNC", let offset = Int(words[2]) else {
            throw Self.unexpected(reply)
        }
        guard known == nil || known?.id == words[1] else {
            throw MigrationError(
                "The primary has another history than the store's copy, as after a restart. If the primary has the right data, add --replace."
            )
        }
        progress.say("Waiting for the primary's dump.")
        let dump = try await receiveDump(progress)
        acknowledge(0)
        return (.init(id: words[1], offset: offset, database: 0), dump)
    }

    /// Receives a dump of a stated size, or one that ends with a mark. No byte follows that mark before the first acknowledgment.
    private func receiveDump(_ progress: Progress) async throws -> DumpFile {
        let header = try await line()
        let mark = header.hasPrefix("$EOF:") ? Array(header.utf8.dropFirst("$EOF:".count)) : []
        guard let size = mark.isEmpty ? Int(header.dropFirst()) : .max else { throw Self.unexpected(header) }
        let file = try DumpFile.temporary()
        var tail: [UInt8] = []
        while mark.isEmpty ? file.size < size : tail != mark {
            let bytes = try await tail + input.read(atMost: size - file.size)
            let end = max(0, bytes.count - mark.count)
            try file.append(Array(bytes[..<end]))
            tail = Array(bytes[end...])
            progress.update("Receiving the dump: \(file.size >> 20) MiB.")
        }
        return file
    }

    /// Tells the primary, now and then each second, up to which offset its stream is durable. The primary's `WAIT` counts on that.
    func acknowledge(_ offset: Int) {
        acknowledgments?.cancel()
        acknowledgments = channel.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) {
            [channel] _ in
            Self.send(["REPLCONF", "ACK", "\(offset)"], on: channel)
        }
    }
}

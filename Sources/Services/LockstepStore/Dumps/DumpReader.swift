/// Reads a dump of Redis 7 or 8, or of Valkey, key by key.
package struct DumpReader {
    private var input: DumpInput
    private let version: Int
    private var database = 0
    /// The sources of the libraries of functions so far.
    package private(set) var libraries: [ByteString] = []
    /// The database in which the replication stream after this dump begins.
    package private(set) var streamDatabase = 0

    /// - Parameter refill: Returns the next bytes of the dump; none at the end.
    package init(refill: @escaping () throws -> [UInt8]) throws {
        input = DumpInput(refill: refill)
        let magic = try input.bytes(9).description
        guard let name = ["REDIS", "VALKEY"].first(where: magic.hasPrefix),
            let version = Int(magic.dropFirst(name.count))
        else {
            throw DumpError("The data is no dump of Redis or Valkey. Name a file that SAVE has written.")
        }
        self.version = version
    }

    /// The number of bytes that were read.
    package var position: Int { input.position }

    /// Returns the next key. At the end it compares the checksum, and returns nil.
    package mutating func next() throws -> KeyRecord? {
        var deadline = Entry.noDeadline
        while true {
            let code = try input.byte()
            switch RDB.Opcode(rawValue: code) {
            case .expireTimeMs: deadline = max(1, try input.signed(8))
            case .expireTime: deadline = max(1, try input.signed(4) * 1000)
            case .selectDB: database = try input.count()
            case .function2: libraries.append(try input.string())
            case .aux:
                let name = try input.string()
                let value = try input.string()
                if name == "repl-stream-db" { streamDatabase = value.integer ?? 0 }
            case .freq: _ = try input.byte()
            case .idle: _ = try input.number()
            case .resizeDB: _ = try (input.number(), input.number())
            case .slotInfo: _ = try (input.number(), input.number(), input.number())
            case .moduleAux: try skipModuleSettings()
            case .functionPreGA: throw DumpError.damaged("library")
            case .eof:
                // A server with `rdbchecksum no` writes a zero.
                guard try [input.checksum(), 0].contains(input.littleEndian(8)) else {
                    throw DumpError("The checksum is wrong, so the data is damaged.")
                }
                return nil
            case nil:
                // Redis passes over empty containers too.
                if case let record = try record(ofType: code, deadline: deadline), !record.value.isEmptyContainer {
                    return record
                }
                deadline = Entry.noDeadline
            }
        }
    }

    private mutating func record(ofType type: UInt8, deadline: Int) throws -> KeyRecord {
        let name = try input.string()
        do {
            guard database < Key.databaseCount else {
                throw DumpError("The store has only \(Key.databaseCount) databases. Move the key at the source.")
            }
            return KeyRecord(
                key: Key(name, in: database), value: try input.value(ofType: type, version: version), deadline: deadline
            )
        } catch let error as DumpError {
            let typeName = RDB.ValueType(rawValue: type).map { "\($0)" } ?? "unknown"
            throw DumpError(
                "\(Key(name, in: database).title) has the type \(type) (\(typeName)), and cannot be read. \(error)")
        }
    }

    /// Passes over data of a module that belongs to no key. Redis 8 loads modules that write such data even if no client uses them.
    private mutating func skipModuleSettings() throws {
        enum ModuleOpcode: UInt64 { case eof, sint, uint, float, double, string }
        _ = try input.number()
        while true {
            switch ModuleOpcode(rawValue: try input.number()) {
            case .eof: return
            case .sint, .uint: _ = try input.number()
            case .float: _ = try input.signed(4)
            case .double: _ = try input.signed(8)
            case .string: _ = try input.string()
            case nil: throw DumpError.damaged("part of a module")
            }
        }
    }
}

extension Value {
    /// True for a container that no key can have.
    var isEmptyContainer: Bool { kind != .string && kind != .stream && count == 0 }
}

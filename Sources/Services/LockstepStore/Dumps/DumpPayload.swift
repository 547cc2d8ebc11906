import LockstepShards

/// The argument of `RESTORE` or of `FUNCTION RESTORE`: RDB, its version, and a checksum.
package struct DumpPayload {
    /// The argument that a shard gets in place of a payload, so that no replica parses RDB.
    @Wire
    enum Decoded: Codable {
        case value(Value)
        case error(String)
    }

    private static let versionBytes = 2
    private static let checksumBytes = 8

    private var input: DumpInput
    private let size: Int
    private let version: Int

    init(_ payload: ByteString, bytesMax: Int) throws {
        let bytes = payload.bytes
        size = bytes.count - Self.versionBytes - Self.checksumBytes
        var footer = DumpInput(Array(bytes[max(0, size)...]))
        var checksum = CRC64()
        checksum.add(bytes.dropLast(Self.checksumBytes))
        guard size >= 0, case let version = try footer.littleEndian(Self.versionBytes),
            try footer.littleEndian(Self.checksumBytes) == checksum.value
        else {
            throw CommandError("DUMP payload version or checksum are wrong")
        }
        self.version = Int(version)
        input = DumpInput(Array(bytes[..<size]))
        input.bytesLeft = bytesMax
    }

    private mutating func value() throws -> Value {
        let value = try input.value(ofType: input.byte(), version: version)
        guard input.position == size, !value.isEmptyContainer else { throw DumpError.damaged("value") }
        return value
    }

    /// Returns the sources of the libraries.
    mutating func libraries() throws -> [ByteString] {
        var sources: [ByteString] = []
        while input.position < size {
            guard try input.byte() == RDB.Opcode.function2.rawValue else {
                throw CommandError("given type is not a function")
            }
            sources.append(try input.string())
        }
        return sources
    }

    /// Replaces the payload of each `RESTORE` by its value or by its error.
    ///
    /// - Parameter bytesMax: The memory that the values may take together; nil for the size of the longest argument.
    package static func decode(in commands: inout [[ByteString]], bytesMax: Int?) {
        func isRestore(_ words: [ByteString]) -> Bool {
            guard words.count > 3, case let name = words[0].uppercased else { return false }
            return name == "RESTORE" || name == "RESTORE-ASKING"
        }
        var bytesLeft = min(bytesMax ?? .max, StringValue.bytesMax)
        for index in commands.indices
        where isRestore(commands[index]) {
            let decoded: Decoded
            do {
                var payload = try DumpPayload(commands[index][3], bytesMax: bytesLeft)
                decoded = .value(try payload.value())
                bytesLeft = payload.input.bytesLeft
            } catch {
                decoded = .error((error as? CommandError ?? CommandError("Bad data format. \(error)")).text)
            }
            // The store's values can always be encoded.
            commands[index][3] = ByteString((try? WireWriter.bytes(of: decoded)) ?? [])
        }
    }
}

import LockstepLog

/// An entry with a version, decoded without the actor's types.
package struct ExportedUpdate {
    package let position: LogPosition
    /// The name of a ``CallHeader/Kind``, or "viewChange". The last part of a long message has the kind of that message.
    package var kind = "viewChange"
    package var sender: String?
    package var method: String?
    /// Nil if the entry calls no method, or its arguments are malformed. A batch has a map with `method` and `arguments` for each call.
    package var arguments: [Value]?
    /// The method and the encoded arguments of each call, for a reader that knows the actor's types.
    package var calls: [(method: String, arguments: [UInt8])] = []

    /// A value of the wire format.
    package enum Value {
        case null
        /// A Bool or a number.
        case scalar(any Encodable)
        case text(String)
        case bytes([UInt8])
        case list([Value])
        case map([(key: Value, value: Value)])
    }
}

extension HistoryReader {
    /// Visits the kept updates among some versions, in order.
    ///
    /// - Parameter search: Unless it is nil, only the updates that have its words, in their whole messages or in the names of their
    ///   methods, are decoded and visited.
    package func export(
        _ versions: ClosedRange<UInt64>, matching search: WordSearch? = nil, _ body: (ExportedUpdate) throws -> Void
    ) throws {
        let snapshots = history.snapshots
        guard let first = snapshots.last(where: { $0.position.version < versions.lowerBound }) ?? snapshots.first else {
            return
        }
        let end = snapshots.first { $0.position.version >= versions.upperBound }?.position ?? history.end
        let names = history.stored.schema?.methodsByNumber.mapValues(\.name) ?? [:]
        var senders = try LoggedState(first, in: self).header.view?.replicas ?? []
        var parts = try LoggedParts(after: first, in: self)
        try forEachRecord(from: first.position.index, to: end.index) { record in
            try record.forEach { entry, position in
                if entry.kind != .update { senders = try (WireReader.value(in: entry.payload) as LoggedView).replicas }
                guard entry.kind != .view else { return }
                var update = ExportedUpdate(position: position)
                let isWanted = versions.contains(position.version)
                var isExported = isWanted && search == nil
                if entry.kind == .update {
                    update.kind = "part"
                    update.sender = senders.dropFirst(entry.sender).first?.name
                    parts.withWhole(of: entry, at: position) { message -> Void? in
                        guard isWanted, search?.matches(message, names: names) != false else { return nil }
                        isExported = true
                        return update.read(message, names: names)
                    }
                }
                guard isExported else { return }
                try body(update)
            }
        }
    }
}

extension WordSearch {
    fileprivate func matches(_ message: UnsafeRawBufferPointer, names: [UInt32: String]) -> Bool {
        var methods: Set<UInt32> = []
        if let header = CallHeader(message), header.method != 0, header.kind != .answer {
            header.forEachCall(in: message) { method, _ in methods.insert(method) }
        }
        return withoutWords(in: methods.compactMap { names[$0]?.utf8.map(\.self) }).matches([message])
    }
}

extension ExportedUpdate {
    fileprivate mutating func read(_ message: UnsafeRawBufferPointer, names: [UInt32: String]) {
        let header = CallHeader(message)
        kind = header.map { "\($0.kind)" } ?? "unknown"
        guard let header, header.method != 0, header.kind != .answer else { return }
        header.forEachCall(in: message) { number, arguments in
            calls.append((names[number] ?? ActorSchema.text(ofNumber: number), Array(arguments)))
        }
        let decoded = calls.map { method, bytes in
            let values = bytes.withUnsafeBytes { bytes in
                var reader = WireReader(bytes)
                // The export shows the entry in any case, with nil for malformed arguments.
                return try? reader.readAllUntyped()
            }
            return (method: method, arguments: values)
        }
        guard decoded.count != 1 else { return (method, arguments) = decoded[0] }
        method = ActorSchema.text(ofNumber: header.method)
        arguments = decoded.map { call in
            .map([(.text("method"), .text(call.method)), (.text("arguments"), call.arguments.map(Value.list) ?? .null)])
        }
    }
}

extension WireReader {
    fileprivate mutating func readAllUntyped() throws -> [ExportedUpdate.Value] {
        var values: [ExportedUpdate.Value] = []
        while left > 0 { values.append(try readUntyped()) }
        return values
    }

    private mutating func readUntyped() throws -> ExportedUpdate.Value {
        switch try readHead() {
        case .absent: .null
        case .some: try readContents { try $0.readUntyped() }
        case .bool(let value): .scalar(value)
        case .unsigned(let value): .scalar(value)
        case .wideUnsigned(let value): .scalar(value)
        case .negative(let complement): .scalar(~Int128(complement))
        case .wideNegative(let complement): .scalar(~Int128(clamping: complement))
        case .float(let bits): .scalar(Float(bitPattern: bits))
        case .double(let bits): .scalar(Double(bitPattern: bits))
        case .string(let count): .text(String(decoding: try readRaw(count), as: UTF8.self))
        case .bytes(let count): .bytes(Array(try readRaw(count)))
        case .array(let count), .set(let count):
            .list(try readContents { reader in try (0..<count).map { _ in try reader.readUntyped() } })
        case .map(let count):
            .map(
                try readContents { reader in
                    try (0..<count).map { _ in try (reader.readUntyped(), reader.readUntyped()) }
                })
        }
    }
}

import Synchronization

/// The properties of a state that is still on its way, by name.
///
/// A property requested in the order of arrival is returned as it arrives; others are kept until requested.
final class StateStream: Sendable {
    private let state: Mutex<StateFields>

    init(_ incoming: IncomingState) { state = Mutex(StateFields(StateChunkReader(incoming))) }

    /// Returns the value of a property, or nil if there is no such property.
    func read<Value: Decodable & Sendable>(
        _ name: String, inPieces readPieces: StateFields.PieceReader<Value> = { _, _ in nil }
    )
        throws -> Value?
    {
        try state.withLock { state in
            guard try state.find(name) else { return try state.kept.read(name) }
            // Reading it as an optional would be another type, and take a slower path.
            let value: Value = try state.readValue(inPieces: readPieces)
            return value
        }
    }

    /// Passes the entries of a map to `body` as they arrive. Returns false if the property does not arrive that way.
    func readEntries(of name: String, _ body: (inout WireReader) throws -> Void) throws -> Bool {
        try state.withLock { state in try state.find(name) && state.readEntries(body) }
    }

    /// Returns true if a property is the next to arrive, and arrives in pieces.
    func comesInPieces(_ name: String) throws -> Bool {
        try state.withLock { state in try state.find(name) && state.peek()?.head != nil }
    }

    /// The name of the property that comes next, nil if none comes.
    var nextName: String? {
        get throws { try state.withLock { try $0.peek()?.name } }
    }

    /// Returns the encoded value of a property, or nil if there is no such property.
    func bytes(of name: String) throws -> [UInt8]? {
        try state.withLock { state in
            if try state.find(name) { try state.keep() }
            return try state.kept.withBytes(of: name) { Array($0) }
        }
    }

    /// The properties that have arrived before they were requested, or that a migration has added.
    var kept: SavedState { state.withLock { $0.kept } }

    /// Adds a property with an encoded value.
    func put(_ bytes: [UInt8], named name: String) { state.withLock { $0.kept.put(bytes, named: name) } }

    /// Waits for the rest of the state, and returns the kept properties.
    func gather() throws -> SavedState {
        try state.withLock { state in
            while try state.peek() != nil { try state.keep() }
            return state.kept
        }
    }

    /// Ends the reading.
    func finish() { state.withLock { $0.finish() } }
}

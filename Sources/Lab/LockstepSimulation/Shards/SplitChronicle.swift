import Distributed
@_spi(Services) import LockstepShards

/// Either release of the chronicle. It splits each `add` of an even call, so that split calls and loans meet at the same slots.
///
/// The header is the call, the rule has all keys, a part has the keys of one slot, and a report has the lengths of their lists.
protocol SplitChronicle: CallSplitter {
    // Both methods use a key of this shard that no call has named.
    func length(ofLocal key: String) throws -> Int
    func append(_ call: UInt64, toLocal key: String) throws
}

private let addition = KeyedChronicle.schema.methods.first { $0.name == "add(_:to:)" }?.number

extension SplitChronicle {
    static func footprint(of call: inout Delivery) -> KeyFootprint { .namedKeys }

    func split(_ call: inout Delivery) throws -> SplitCall? {
        guard call.method == addition, case let number = try call.argument() as UInt64, number.isMultiple(of: 2) else {
            return nil
        }
        let keys: [String] = try call.argument()
        return try SplitCall(
            header: WireWriter.bytes(of: number), rule: WireWriter.bytes(of: keys),
            parts: Dictionary(grouping: keys) { try $0.slot }.mapValues { try WireWriter.bytes(of: $0) })
    }

    func prepare(_ parts: SlotBytes, header: [UInt8]) throws -> SlotBytes {
        try parts.mapValues { try WireWriter.bytes(of: (WireReader.value(in: $0) as [String]).map(length)) }
    }

    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision {
        var lengths = try reports.mapValues { try WireReader.value(in: $0) as [Int] }
        let keys: [String] = try WireReader.value(in: rule)
        return try SplitCall.Decision(returning: keys.compactMap { try lengths[$0.slot]?.removeFirst() })
    }

    func commit(_ parts: SlotBytes, header: [UInt8]) throws {
        let call: UInt64 = try WireReader.value(in: header)
        for key in try parts.values.flatMap({ try WireReader.value(in: $0) as [String] }).sorted() {
            try append(call, toLocal: key)
        }
    }
}

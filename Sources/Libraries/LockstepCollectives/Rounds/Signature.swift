import Lockstep

/// All that the participants of a round must agree on.
struct Signature: Sendable, Hashable, Codable, CustomStringConvertible {
    enum Operation: Int, Codable {
        case allReduce, reduce, broadcast, allGather, reduceScatter, allToAll, barrier, synchronize
        /// The second round of a large `allReduce`, and of a `synchronize` with newcomers.
        case gatherChunks, giveState
        /// Stands for any operation whose input could not be sent. The count is its size in bytes.
        case tooLarge
    }

    let operation: Operation
    var element: ElementType?
    var reduction: Reduction?
    /// The number of elements; for `allToAll`, of parts.
    var count: Int?
    /// The ID of the root.
    var root: UInt64?
    /// The lengths of all dimensions but the first.
    var rowShape: [Int] = []

    init(
        _ operation: Operation, _ element: ElementType? = nil, _ reduction: Reduction? = nil, count: Int? = nil,
        root: Participant? = nil
    ) {
        self.operation = operation
        self.element = element
        self.reduction = reduction
        self.count = count
        self.root = root?.id
    }

    init(
        _ operation: Operation, of input: some Elements, _ reduction: Reduction? = nil, count: Int? = nil,
        root: Participant? = nil
    ) {
        self.init(operation, input.elementType, reduction, count: count, root: root)
        rowShape = input.rowShape
    }

    var description: String { "\(operation)" }

    /// Describes the first difference from another signature, as the values of both; nil if there is none.
    func difference(from other: Signature, among participants: [Participant]) -> (
        what: String, own: String, other: String
    )? {
        func values(_ signature: Signature) -> [String] {
            let root = participants.first { $0.id == signature.root }.map { "\"\($0)\"" } ?? "a former participant"
            return [
                "\(signature.operation)", signature.element.map { "\($0)" } ?? "",
                signature.reduction.map { "\($0)" } ?? "",
                "(\((["…"] + signature.rowShape.map(String.init)).joined(separator: ", ")))", "\(signature.count ?? 0)",
                root,
            ]
        }
        guard self != other else { return nil }
        let names = ["operation", "element type", "reduction", "shape", "count", "root"]
        return zip(names, zip(values(self), values(other))).first { $1.0 != $1.1 }.map { ($0, $1.0, $1.1) }
            ?? ("root", "a former participant", "another one")
    }
}

// A signature travels with every contribution, so it is a short array and has no field names.
extension Signature: WireCodable {
    private var numbers: [Int] {
        [
            operation.rawValue, element.map { $0.rawValue + 1 } ?? 0, reduction.map { $0.rawValue + 1 } ?? 0,
            count.map { $0 + 1 } ?? 0, Int(truncatingIfNeeded: root ?? 0),
        ] + rowShape
    }

    private init(_ numbers: [Int]) throws {
        guard numbers.count >= 5, let operation = Operation(rawValue: numbers[0]) else {
            throw CollectiveError(
                .invalid, "An operation is unknown to this release. Run one release on all participants.")
        }
        self.init(operation, ElementType(rawValue: numbers[1] &- 1), Reduction(rawValue: numbers[2] &- 1))
        count = numbers[3] > 0 ? numbers[3] - 1 : nil
        root = numbers[4] == 0 ? nil : UInt64(truncatingIfNeeded: numbers[4])
        rowShape = Array(numbers[5...])
    }

    init(wire reader: inout WireReader) throws { try self.init(reader.read([Int].self)) }

    init(from decoder: any Decoder) throws { try self.init(decoder.singleValueContainer().decode([Int].self)) }

    func write(to writer: inout WireWriter) throws { try writer.write(numbers) }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(numbers)
    }
}

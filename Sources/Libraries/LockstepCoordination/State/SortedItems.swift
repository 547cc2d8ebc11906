import Lockstep
import LockstepCollections

/// The items of a queue in the order of their numbers. Adding or removing any item takes logarithmic time.
///
/// The items are encoded as an array, and are read in any order.
struct SortedItems: Sendable, Equatable {
    typealias Element = ItemQueue.Item

    var byNumber = ReplicatedSortedMap<UInt64, ItemQueue.Item>()

    mutating func insert(_ item: Element) { byNumber[item.number] = item }

    @discardableResult
    mutating func remove(_ number: UInt64) -> Element? { byNumber.removeValue(forKey: number) }
}

extension SortedItems: RandomAccessCollection {
    var startIndex: Int { 0 }
    var endIndex: Int { byNumber.count }

    subscript(rank: Int) -> Element { byNumber[rank: rank].value }
}

// With this conformance, hashing a queue does not visit its items.
extension SortedItems: StateCollection {
    static var shape: StateCollectionShape { .array(Element.self) }

    var digest: UInt64 { byNumber.digest }
    var revision: ReplicatedRevision { byNumber.revision }

    /// Returns nil, because the map does not know the former offsets of its items.
    func unchangedRuns(since revision: ReplicatedRevision) -> [UnchangedRun]? { nil }

    static func key(of element: Element, at offset: Int) -> Int { offset }

    static func write(_ element: Element, to writer: inout WireWriter) throws { try writer.write(element) }

    mutating func add(from reader: inout WireReader) throws -> Bool {
        insert(try reader.read(Element.self))
        return true
    }

    func encode(to encoder: any Encoder) throws { try Array(self).encode(to: encoder) }

    init(from decoder: any Decoder) throws {
        self.init()
        for item in try [Element](from: decoder) { insert(item) }
    }
}

import LockstepShards

/// Consecutive elements of a list or a stream: one of its two ends, or a page between them.
protocol Segment: Codable, Sendable {
    associatedtype Element: Sendable

    init()

    /// Returns nil for a page of the other kind.
    init?(_ page: ValuePage.Contents)

    /// Creates a segment with the length and the bound of a page that cannot be read.
    init(standingInFor page: PageReference)

    var contents: ValuePage.Contents { get }
    var count: Int { get }
    var digest: UInt64 { get }

    /// The identifier of the first entry of a stream; nil for a list.
    var bound: StreamID? { get }

    static func bytes(of element: Element) -> Int

    func element(at rank: Int) -> Element

    mutating func push(_ element: Element, atHead: Bool)

    /// Removes an element from one end. The segment must not be empty.
    mutating func pop(atHead: Bool) -> Element
}

extension Segment {
    /// The bytes of all elements. It takes time in proportion to their number.
    var byteCount: Int { (0..<count).reduce(0) { $0 + Self.bytes(of: element(at: $1)) } }
}

typealias ListElements = ReplicatedArray<ByteString>

extension ListElements: Segment {
    init?(_ page: ValuePage.Contents) {
        guard case .list(let elements) = page else { return nil }
        self = elements
    }

    init(standingInFor page: PageReference) { self.init(repeatElement("", count: page.count)) }

    var contents: ValuePage.Contents { .list(self) }
    var bound: StreamID? { nil }

    static func bytes(of element: ByteString) -> Int { element.count }

    func element(at rank: Int) -> ByteString { self[rank] }

    mutating func push(_ element: ByteString, atHead: Bool) { atHead ? prepend(element) : append(element) }

    mutating func pop(atHead: Bool) -> ByteString {
        guard let element = atHead ? popFirst() : popLast() else { preconditionFailure("a segment must not be empty") }
        return element
    }
}

extension StreamEntries: Segment {
    init?(_ page: ValuePage.Contents) {
        guard case .stream(let entries) = page else { return nil }
        self = entries
    }

    init(standingInFor page: PageReference) {
        self.init()
        for id in sequence(first: page.bound ?? .min, next: \.successor).prefix(page.count) { self[id] = ["", ""] }
    }

    var contents: ValuePage.Contents { .stream(self) }
    var bound: StreamID? { first?.key }

    static func bytes(of element: Element) -> Int { element.value.reduce(2) { $0 + 2 + $1.count } }

    func element(at rank: Int) -> Element { self[ReplicatedIndex(rank: rank)] }

    mutating func push(_ element: Element, atHead: Bool) { self[element.key] = element.value }

    mutating func pop(atHead: Bool) -> Element {
        let element = element(at: atHead ? 0 : count - 1)
        removeValue(forKey: element.key)
        return element
    }
}

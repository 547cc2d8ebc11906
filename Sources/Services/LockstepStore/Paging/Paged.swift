import LockstepShards

/// The elements of a list or a stream. A long one has only its two ends in its entry, and the rest in **pages**.
///
/// So a queue on disk need not fit into memory, and a snapshot or a move never takes a long value whole. An element of a page can be used
/// only while the value has a ``source``, which the ``Keyspace`` attaches for one command. A change of a page takes effect at once.
struct Paged<Elements: Segment>: Sendable {
    typealias Element = Elements.Element

    /// The pages, and the elements after them.
    @Wire
    struct Rest: Codable, Sendable {
        var pages = ReplicatedArray<PageReference>()
        /// The bytes of the elements of all pages.
        var pageBytes = 0
        /// Never empty.
        var tail = Elements()
        var tailBytes = 0

        var pagedCount: Int { pages.isEmpty ? 0 : pages[pages.count - 1].end - pages[0].start }
        var count: Int { pagedCount + tail.count }
    }

    /// The first elements, or all elements of a short value. It is empty only if the value is.
    private(set) var head = Elements()
    private var headBytes = 0
    private(set) var rest: Rest?
    var source: PageSource?

    init() {}

    init(_ elements: some Sequence<Element>) { for element in elements { push(element, atHead: false) } }

    var hasPages: Bool { rest?.pages.isEmpty == false }

    /// True if the value has all its elements, and counts their bytes right. A value from outside a shard must.
    var isWhole: Bool { rest == nil && headBytes == head.byteCount }

    /// A hash that changes with the elements. Without pages, it is the same for the same elements.
    var digest: UInt64 {
        guard let pages = rest?.pages.digest, let tail = rest?.tail.digest else { return head.digest }
        return StableHash.mix(StableHash.mix(head.digest, pages), tail)
    }

    /// The approximate memory of a value that is short enough to be one row; otherwise nil.
    var rowBytes: Int? {
        guard rest == nil, head.count <= RowLimits.elements, headBytes <= RowLimits.bytes else { return nil }
        return headBytes + head.count * RowLimits.elementBytes
    }

    private var attached: PageSource {
        guard let source else { preconditionFailure("a value with pages must come from its keyspace") }
        return source
    }

    // MARK: - The ends

    mutating func push(_ element: Element, atHead: Bool) {
        if atHead || rest == nil {
            head.push(element, atHead: atHead)
            headBytes += Elements.bytes(of: element)
        } else {
            rest?.tail.push(element, atHead: false)
            rest?.tailBytes += Elements.bytes(of: element)
        }
    }

    /// Removes an element from one end; nil if there is none.
    mutating func pop(atHead: Bool) -> Element? {
        guard head.count > 0 else { return nil }
        defer { refillEnds() }
        if !atHead, let element = rest?.tail.pop(atHead: false) {
            rest?.tailBytes -= Elements.bytes(of: element)
            return element
        }
        let element = head.pop(atHead: atHead)
        headBytes -= Elements.bytes(of: element)
        return element
    }

    /// Removes some elements from one end. There must be as many.
    mutating func drop(_ count: Int, atHead: Bool) {
        var left = count
        while left > 0 {
            let isOfHead = atHead || rest == nil
            guard let endCount = isOfHead ? head.count : rest?.tail.count, endCount <= left else { break }
            if isOfHead {
                head = Elements()
                headBytes = 0
            } else {
                rest?.tail = Elements()
                rest?.tailBytes = 0
            }
            refillEnds()
            left -= endCount
        }
        for _ in 0..<left { _ = pop(atHead: atHead) }
    }

    /// Makes the next page, or else the other end, take the place of an empty end.
    private mutating func refillEnds() {
        guard head.count == 0 || rest?.tail.count == 0, var rest = rest.take() else { return }
        if head.count == 0 {
            guard let page = rest.pages.popFirst() else {
                head = rest.tail
                headBytes = rest.tailBytes
                return
            }
            head = take(page, from: &rest)
            headBytes = page.bytes
        }
        if rest.tail.count == 0 {
            guard let page = rest.pages.popLast() else { return }
            rest.tail = take(page, from: &rest)
            rest.tailBytes = page.bytes
        }
        self.rest = rest
    }

    private func take(_ page: PageReference, from rest: inout Rest) -> Elements {
        defer { attached.remove(page) }
        rest.pageBytes -= page.bytes
        return attached.read(page)
    }

    // MARK: - The middle

    /// Passes each segment that overlaps a range to `change`, with its part of that range. `change` returns the bytes that it has added,
    /// which are negative after a removal; nil if it has changed nothing.
    mutating func rewrite(_ range: Range<Int>, _ change: (inout Elements, Range<Int>) -> Int?) {
        func rewrite(_ elements: inout Elements, at rank: Int) -> Int? {
            let part = range.clamped(to: rank..<rank + elements.count)
            return part.isEmpty ? nil : change(&elements, part.lowerBound - rank..<part.upperBound - rank)
        }
        let headCount = head.count
        headBytes += rewrite(&head, at: 0) ?? 0
        guard var rest = rest.take() else { return }
        let tailStart = headCount + rest.pagedCount
        rest.tailBytes += rewrite(&rest.tail, at: tailStart) ?? 0
        if let indices = Self.indices(ofPagesIn: range, of: rest, after: headCount) {
            let offset = rest.pages[0].start - headCount
            replacePages(indices, of: &rest) { elements, page in rewrite(&elements, at: page.start - offset) }
        }
        self.rest = rest
        refillEnds()
    }

    private func replacePages(
        _ indices: Range<Int>, of rest: inout Rest, by change: (inout Elements, PageReference) -> Int?
    ) {
        var pages: [PageReference] = []
        var end = rest.pages[indices.lowerBound].start
        for var page in rest.pages[indices] {
            var elements: Elements = attached.read(page)
            guard let growth = change(&elements, page) else {
                page.start = end
                pages.append(page)
                end = page.end
                continue
            }
            attached.remove(page)
            rest.pageBytes += growth
            var bytes = page.bytes + growth
            while elements.count > 0 {
                let isLong = Self.isLong(elements, bytes: bytes)
                let piece =
                    isLong
                    ? Self.cutPage(from: &elements, atHead: true) : (exchange(&elements, with: Elements()), bytes)
                pages.append(attached.add(piece.0, bytes: piece.1, at: end))
                end += piece.0.count
                bytes -= piece.1
            }
        }
        // The pages on the shorter side close the gap.
        let growth = end - rest.pages[indices.upperBound - 1].end
        if growth != 0, indices.lowerBound < rest.pages.count - indices.upperBound {
            for index in 0..<indices.lowerBound { rest.pages[index].start -= growth }
            for index in pages.indices { pages[index].start -= growth }
        } else if growth != 0 {
            for index in indices.upperBound..<rest.pages.count { rest.pages[index].start += growth }
        }
        if pages.count == indices.count {
            for (index, page) in zip(indices, pages) { rest.pages[index] = page }
        } else {
            rest.pages.replaceSubrange(indices, with: pages)
        }
        attached.last = nil
    }

    private static func index(ofPageAt place: Int, in rest: Rest) -> Int {
        rest.pages.indices.partitionPoint { rest.pages[$0].end > place }
    }

    /// Returns the indices of the pages that overlap a range of ranks; nil if there is no such page.
    private static func indices(ofPagesIn range: Range<Int>, of rest: Rest, after headCount: Int) -> Range<Int>? {
        let paged = range.clamped(to: headCount..<headCount + rest.pagedCount)
        guard !paged.isEmpty else { return nil }
        let offset = rest.pages[0].start - headCount
        let last = index(ofPageAt: paged.upperBound - 1 + offset, in: rest)
        return index(ofPageAt: paged.lowerBound + offset, in: rest)..<last + 1
    }

    /// Returns at least the bytes of the pages that overlap a range. Those elements would have to be read into memory.
    func pageBytes(in range: Range<Int>) -> Int {
        guard let rest, let indices = Self.indices(ofPagesIn: range, of: rest, after: head.count) else { return 0 }
        return indices.count == rest.pages.count ? rest.pageBytes : rest.pages[indices].reduce(0) { $0 + $1.bytes }
    }

    // MARK: - Making pages

    /// Returns true for an end of twice the size of a page. So a value whose length goes up and down a little writes no page.
    private static func isLong(_ elements: Elements, bytes: Int) -> Bool {
        elements.count > 2 * RowLimits.elements || elements.count > 1 && bytes > 2 * RowLimits.bytes
    }

    /// Removes the elements of a page from one side of a segment, which keeps at least one element.
    private static func cutPage(from elements: inout Elements, atHead: Bool) -> (Elements, bytes: Int) {
        var page = Elements()
        var bytes = 0
        while elements.count > 1, page.count < RowLimits.elements, bytes < RowLimits.bytes {
            let element = elements.pop(atHead: atHead)
            page.push(element, atHead: !atHead)
            bytes += Elements.bytes(of: element)
        }
        return (page, bytes)
    }

    /// Moves the inner elements of long ends into pages, and gives up the source. The value can then be stored.
    mutating func settle(in makeSource: () -> PageSource) {
        let attached = source.take()
        let hasLongTail = rest.map { Self.isLong($0.tail, bytes: $0.tailBytes) } ?? false
        guard hasLongTail || Self.isLong(head, bytes: headBytes) else { return }
        let source = attached ?? makeSource()
        var rest = rest.take() ?? Rest()
        if rest.tail.count == 0 {
            let last = head.pop(atHead: false)
            rest.tail.push(last, atHead: false)
            rest.tailBytes = Elements.bytes(of: last)
            headBytes -= rest.tailBytes
        }
        while Self.isLong(head, bytes: headBytes) {
            let (page, bytes) = Self.cutPage(from: &head, atHead: false)
            rest.pages.prepend(source.add(page, bytes: bytes, at: (rest.pages.first?.start ?? 0) - page.count))
            rest.pageBytes += bytes
            headBytes -= bytes
        }
        while Self.isLong(rest.tail, bytes: rest.tailBytes) {
            let (page, bytes) = Self.cutPage(from: &rest.tail, atHead: true)
            rest.pages.append(source.add(page, bytes: bytes, at: rest.pages.last?.end ?? 0))
            rest.pageBytes += bytes
            rest.tailBytes -= bytes
        }
        self.rest = rest
    }

    /// Copies the pages to another key, whose source the value then has.
    mutating func copyPages(to target: PageSource) {
        guard var rest = rest.take() else { return }
        for index in rest.pages.indices {
            let page = rest.pages[index]
            var elements: Elements = attached.read(page)
            if attached.isCopied { elements = Self.unshared(elements) }
            rest.pages[index] = target.add(elements, bytes: page.bytes, at: page.start)
        }
        self.rest = rest
        source = target
    }

    /// Returns equal elements that share no memory with the given elements.
    private static func unshared(_ elements: Elements) -> Elements {
        do {
            return try WireReader.value(in: WireWriter.bytes(of: elements))
        } catch {
            preconditionFailure("a segment has only strings and numbers, and must be encodable: \(error)")
        }
    }
}

extension Paged: Codable, WireCodable {
    /// A value without its source.
    @Wire
    struct Stored: Codable, Sendable {
        let head: Elements
        let headBytes: Int
        let rest: Rest?

        // Each snapshot repeats these names for every key.
        private enum CodingKeys: String, CodingKey { case head = "h", headBytes = "b", rest = "r" }
    }

    private var stored: Stored { Stored(head: head, headBytes: headBytes, rest: rest) }

    private init(stored: Stored) {
        head = stored.head
        headBytes = stored.headBytes
        rest = stored.rest
    }

    init(wire reader: inout WireReader) throws { self.init(stored: try Stored(wire: &reader)) }
    init(from decoder: any Decoder) throws { self.init(stored: try Stored(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try stored.encode(to: encoder) }

    func write(to writer: inout WireWriter) throws {
        // Each change hashes its entry twice. Like a replicated collection, the value gives a hasher only its digest.
        guard !writer.isHashing else { return digest.write(to: &writer) }
        try stored.write(to: &writer)
    }
}

extension Paged: RandomAccessCollection {
    var startIndex: Int { 0 }
    var endIndex: Int { head.count + (rest?.count ?? 0) }

    subscript(rank: Int) -> Element {
        guard rank >= head.count else { return head.element(at: rank) }
        let (elements, start) = segment(at: rank)
        return elements.element(at: rank - start)
    }

    /// Visits the elements of a range with their ranks, until `body` returns false. It is faster than a subscript for each element.
    func visit(_ range: Range<Int>, fromHead: Bool = true, while body: (_ rank: Int, Element) -> Bool) {
        var left = range
        while !left.isEmpty {
            let (elements, start) = segment(at: fromHead ? left.lowerBound : left.upperBound - 1)
            let part = left.clamped(to: start..<start + elements.count)
            for offset in 0..<part.count {
                let rank = fromHead ? part.lowerBound + offset : part.upperBound - 1 - offset
                guard body(rank, elements.element(at: rank - start)) else { return }
            }
            left = fromHead ? part.upperBound..<left.upperBound : left.lowerBound..<part.lowerBound
        }
    }

    /// Returns the end or the page that has a rank, with the rank of its first element.
    private func segment(at rank: Int) -> (elements: Elements, start: Int) {
        guard rank >= head.count, let rest else { return (head, 0) }
        guard rank < head.count + rest.pagedCount else { return (rest.tail, head.count + rest.pagedCount) }
        let offset = rest.pages[0].start - head.count
        var page = attached.last?.reference
        if page.map({ ($0.start..<$0.end).contains(rank + offset) }) != true { page = nil }
        let reference = page ?? rest.pages[Self.index(ofPageAt: rank + offset, in: rest)]
        return (attached.read(reference), reference.start - offset)
    }
}

// MARK: - Streams

extension Paged<StreamEntries> {
    /// Returns the segment in which an identifier belongs, with the rank of its first entry.
    private func segment(of id: StreamID) -> (entries: StreamEntries, rank: Int) {
        guard let rest else { return (head, 0) }
        if let bound = rest.tail.bound, bound <= id { return (rest.tail, head.count + rest.pagedCount) }
        let index = rest.pages.indices.partitionPoint { rest.pages[$0].bound.map { $0 > id } ?? false }
        guard index > 0 else { return (head, 0) }
        let page = rest.pages[index - 1]
        return (attached.read(page), head.count + page.start - rest.pages[0].start)
    }

    subscript(id: StreamID) -> StreamFields? { segment(of: id).entries[id] }

    /// Returns the number of entries before an identifier.
    func rank(of id: StreamID) -> Int {
        let (entries, rank) = segment(of: id)
        return rank + entries.rank(of: id)
    }

    func index(above id: StreamID) -> Int { id.successor.map(rank(of:)) ?? count }

    /// Returns the entries from one identifier through another; none if `end` is before `start`.
    func range(_ start: StreamID, through end: StreamID) -> Slice<Self> {
        self[start <= end ? rank(of: start)..<index(above: end) : 0..<0]
    }

    /// Removes an entry; returns false if there is none.
    mutating func remove(_ id: StreamID) -> Bool {
        guard let fields = self[id] else { return false }
        let rank = rank(of: id)
        rewrite(rank..<rank + 1) { entries, _ in
            entries.removeValue(forKey: id)
            return -StreamEntries.bytes(of: (id, fields))
        }
        return true
    }
}

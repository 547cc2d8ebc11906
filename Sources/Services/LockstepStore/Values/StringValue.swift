import LockstepShards

/// A long string that commands have changed in part. A change then copies and hashes one page instead of the whole string.
@Wire
struct PagedString: Codable, Sendable {
    static let pageBytes = 4096

    /// The pages by their numbers. A missing page is zero.
    private var pages = ReplicatedMap<Int, HeapBytes>()
    private(set) var count = 0

    init() {}

    func bytes(in range: Range<Int>) -> ByteString {
        ByteString(count: range.count) { result in
            result.initializeMemory(as: UInt8.self, repeating: 0)
            Self.forEachPage(in: range) { number, inPage, inRange in
                pages[number]?.withBytes { result[inRange].copyBytes(from: $0[inPage]) }
            }
        }
    }

    mutating func write(_ bytes: ByteString, at offset: Int) {
        count = max(count, offset + bytes.count)
        Self.forEachPage(in: offset..<offset + bytes.count) { number, inPage, inRange in
            pages[number] = HeapBytes(count: Self.pageBytes) { page in
                page.initializeMemory(as: UInt8.self, repeating: 0)
                pages[number]?.withBytes { page.copyMemory(from: $0) }
                bytes.withBytes { page[inPage].copyBytes(from: $0[inRange]) }
            }
        }
    }

    /// Calls `body` with the number of each page that a range touches, and with their overlap as offsets in the page and in the range.
    private static func forEachPage(in range: Range<Int>, _ body: (Int, Range<Int>, Range<Int>) -> Void) {
        var start = range.lowerBound
        while start < range.upperBound {
            let (number, offset) = start.quotientAndRemainder(dividingBy: pageBytes)
            let length = min(pageBytes - offset, range.upperBound - start)
            let done = start - range.lowerBound
            body(number, offset..<offset + length, done..<done + length)
            start += length
        }
    }
}

/// The value of a key that holds a string, in either of its two forms.
enum StringValue {
    case flat(ByteString)
    case paged(PagedString)

    /// The most bytes of a string, and of any argument.
    static let bytesMax = 128 << 20

    init() { self = .flat("") }

    /// Returns nil for a value of another kind.
    init?(_ value: Value) {
        switch value {
        case .string(let bytes): self = .flat(ByteString(bytes))
        case .pages(let pages): self = .paged(pages)
        default: return nil
        }
    }

    var value: Value {
        switch self {
        case .flat(let bytes): Value(bytes)
        case .paged(let pages): .pages(pages)
        }
    }

    var count: Int {
        switch self {
        case .flat(let bytes): bytes.count
        case .paged(let pages): pages.count
        }
    }

    var whole: ByteString { if case .flat(let bytes) = self { bytes } else { bytes(in: 0..<count) } }

    /// Returns the bytes of a range that lie inside the string.
    func bytes(in range: Range<Int>) -> ByteString {
        switch self {
        case .flat(let bytes): bytes.part(range.clamped(to: 0..<count))
        case .paged(let pages): pages.bytes(in: range.clamped(to: 0..<count))
        }
    }

    /// Overwrites a part of the string, which grows by zeros if it is too short.
    mutating func write(_ bytes: ByteString, at offset: Int) {
        let end = offset + bytes.count
        var pages = PagedString()
        switch self {
        case .flat(let former) where max(end, former.count) <= 4 * PagedString.pageBytes:
            var result = former.bytes + [UInt8](repeating: 0, count: max(0, end - former.count))
            result.replaceSubrange(offset..<end, with: bytes.bytes)
            self = .flat(ByteString(result))
            return
        case .flat(let former): pages.write(former, at: 0)
        case .paged(let former): pages = former
        }
        pages.write(bytes, at: offset)
        self = .paged(pages)
    }
}

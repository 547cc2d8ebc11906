import LockstepShards

/// The pages of one key, during one command. A value that has pages reaches them through its source.
///
/// `@unchecked Sendable`: a value has a source only while the thread of its shard runs a command.
final class PageSource: @unchecked Sendable {
    /// The ``Keyspace/work`` of reading or writing a page.
    private static let workPerPage = 2000

    let key: Key
    /// True if the pages of another key must not share their memory with these pages.
    var isCopied = false
    /// The last page that was read, with its reference. Commands read elements in their order.
    var last: (reference: PageReference, contents: ValuePage.Contents)?
    private let keys: Keyspace
    /// The pages of an export, which are read in place of those of ``keys``.
    private let frozen: KeyedMap<PageKey, ValuePage>?

    init(of key: Key, in keys: Keyspace, frozen: KeyedMap<PageKey, ValuePage>? = nil) {
        self.key = key
        self.keys = keys
        self.frozen = frozen
    }

    /// Returns a page. For a page that is not there, it returns a stand-in, and sets ``Keyspace/lacksPage``.
    func read<Elements: Segment>(_ reference: PageReference) -> Elements {
        if let last, last.reference.number == reference.number, let elements = Elements(last.contents) {
            return elements
        }
        keys.work += Self.workPerPage
        let pageKey = PageKey(name: key.name, number: reference.number)
        let page = if let frozen { frozen[pageKey] } else { keys.state.pages[pageKey] }
        let elements = page.flatMap { Elements($0.contents) }
        if elements == nil { keys.lacksPage = true }
        let contents = elements ?? Elements(standingInFor: reference)
        last = (reference, contents.contents)
        return contents
    }

    /// Stores elements as a new page, and returns its reference.
    func add(_ elements: some Segment, bytes: Int, at start: Int) -> PageReference {
        keys.work += Self.workPerPage
        let number = keys.nextVersion(after: nil)
        keys.state.pages[PageKey(name: key.name, number: number)] = ValuePage(
            contents: elements.contents, memoryBytes: bytes + elements.count * RowLimits.elementBytes)
        return PageReference(number: number, start: start, count: elements.count, bytes: bytes, bound: elements.bound)
    }

    func remove(_ reference: PageReference) {
        keys.work += Self.workPerPage
        keys.state.pages[PageKey(name: key.name, number: reference.number)] = nil
        last = nil
    }
}

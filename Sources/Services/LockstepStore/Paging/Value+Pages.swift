import LockstepShards

// The pages of a list or a stream, whatever its kind.
extension Value {
    var hasPages: Bool {
        switch self {
        case .list(let list): list.hasPages
        case .stream(let stream): stream.entries.hasPages
        default: false
        }
    }

    /// True unless a list or a stream refers to pages, or is inconsistent.
    var isWhole: Bool { ListValue(self)?.isWhole ?? Stream(self)?.entries.isWhole ?? true }

    var pages: ReplicatedArray<PageReference> {
        switch self {
        case .list(let list): list.rest?.pages ?? []
        case .stream(let stream): stream.entries.rest?.pages ?? []
        default: []
        }
    }

    var pageSource: PageSource? {
        get { ListValue(self)?.source ?? Stream(self)?.entries.source }
        set {
            changePaged {
                $0.source = newValue
            } stream: {
                $0.source = newValue
            }
        }
    }

    /// The bytes of all pages.
    var pageBytes: Int {
        ListValue(self)?.pageBytes(in: 0..<count) ?? Stream(self)?.entries.pageBytes(in: 0..<count) ?? 0
    }

    /// Prepares the value to be stored under a key. It gets pages of that key if it is long, or if its pages are those of another key.
    mutating func settle(under key: Key, in keys: Keyspace) {
        func settle<Elements>(_ elements: inout Paged<Elements>) {
            if elements.hasPages, elements.source?.key != key { elements.copyPages(to: PageSource(of: key, in: keys)) }
            elements.settle { PageSource(of: key, in: keys) }
        }
        changePaged(list: settle, stream: settle)
    }

    private mutating func changePaged(
        list changeList: (inout ListValue) -> Void, stream changeStream: (inout Paged<StreamEntries>) -> Void
    ) {
        switch self {
        case .list(var list):
            changeList(&list)
            self = .list(list)
        case .stream(var stream):
            changeStream(&stream.entries)
            self = .stream(stream)
        default: break
        }
    }
}

/// The items of queues: each is done once, by the task that has it, and none is lost.
final class ItemChecker {
    private struct Item {
        let key: String
        var isOffered = false
        var isFinishing = false
        var finishedAt: Int64?
    }

    private var items: [UInt64: Item] = [:]
    private var itemsEver: UInt64 = 0

    var finishedCount: Int { items.values.count { $0.finishedAt != nil } }

    /// Returns a unique message.
    func nextMessage() -> UInt64 {
        itemsEver += 1
        return itemsEver
    }

    /// Returns an item that is about to be offered.
    func offer(_ key: String) -> UInt64 {
        let item = nextMessage()
        items[item] = Item(key: key)
        return item
    }

    func noteOffered(_ item: UInt64) { items[item]?.isOffered = true }

    /// Notes that a task has received an item, for which it asked at `began`.
    func noteTaken(_ number: UInt64, from began: Int64) throws(Violation) {
        guard let item = items[number] else {
            throw Violation(.items, "A task is given item \(number), which was not offered.")
        }
        guard let finishedAt = item.finishedAt, finishedAt < began else { return }
        throw Violation(.items, "A task is given item \(number) of \(item.key), which was done at \(finishedAt) ns.")
    }

    /// Notes that a task has processed an item and is about to acknowledge it.
    func noteFinishing(_ item: UInt64) { items[item]?.isFinishing = true }

    func noteFinished(_ item: UInt64, at now: Int64) { items[item]?.finishedAt = now }

    /// Checks, once the queues are empty, that no item was lost.
    func finish() throws(Violation) {
        for (number, item) in items.sorted(by: { $0.key < $1.key }) where item.isOffered && !item.isFinishing {
            throw Violation(.items, "Item \(number) of \(item.key) is gone, and no task has done it.")
        }
    }
}

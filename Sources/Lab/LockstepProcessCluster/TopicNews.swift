/// The publications on a topic or puts into a map, as listeners report them. All listeners must see the same items, in
/// one order, without gaps.
struct TopicNews {
    private let published: [UInt64: CoordinationRecord]
    private let heard: [CoordinationRecord]

    init(_ records: [CoordinationRecord]) {
        let sayings = records.filter(\.isSaid).map { ($0.call.value, $0) }
        published = Dictionary(sayings) { first, _ in first }
        heard = records.filter { $0.call.action == .hear }
    }

    func check() throws(HistoryViolation) {
        try checkOrder()
        for record in heard { try check(record) }
    }

    /// Checks that there is one order of which each listener has heard a part.
    private func checkOrder() throws(HistoryViolation) {
        var next: [UInt64: UInt64] = [:]
        var previous: [UInt64: UInt64] = [:]
        for record in heard {
            let news = record.answers.map(\.answer.output)
            for (one, other) in zip(news, news.dropFirst()) {
                let behind = next.updateValue(other, forKey: one)
                let before = previous.updateValue(one, forKey: other)
                guard behind ?? other == other, before ?? one == one else {
                    throw HistoryViolation("\(one) is followed by \(other), but a listener hears another item there.")
                }
            }
        }
        var inOrder = 0
        for first in next.keys where previous[first] == nil {
            var place = next[first]
            while let here = place {
                place = next[here]
                inOrder = inOrder + 1
            }
        }
        guard inOrder == next.count else {
            throw HistoryViolation("Some hear in one order what others hear in another.")
        }
    }

    private func check(_ hearing: CoordinationRecord) throws(HistoryViolation) {
        var known: Set<UInt64> = []
        var latest = UInt64.min
        var version = UInt64.min
        for (answer, time) in hearing.answers {
            guard let saying = published[answer.output], saying.began <= time else {
                throw HistoryViolation("A listener hears \(answer.output), which was not yet published.")
            }
            guard known.insert(answer.output).inserted else {
                throw HistoryViolation("\(answer.output) is heard twice.")
            }
            guard saying.ended.map({ $0 >= latest }) ?? true, answer.version >= version else {
                throw HistoryViolation("\(answer.output) is heard behind what was said later.")
            }
            latest = max(latest, saying.began)
            version = answer.version
        }
        // A listener must have every item published after it began and before the last item that it received.
        guard let last = hearing.answers.last.flatMap({ published[$0.answer.output] }) else { return }
        for (number, saying) in published where saying.began >= hearing.began && !known.contains(number) {
            guard let ended = saying.ended, ended < last.began else { continue }
            throw HistoryViolation("A listener missed \(number), but heard an item published after it.")
        }
    }
}

extension CoordinationRecord {
    /// True if listeners may have seen this call's effect.
    fileprivate var isSaid: Bool {
        switch call.action {
        case .publish, .put: true
        // A replace that did not take effect is answered with 0.
        case .replace: answers.first?.answer.output != 0
        default: false
        }
    }
}

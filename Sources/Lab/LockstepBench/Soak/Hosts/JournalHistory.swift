import LockstepConsole
import LockstepFleet

/// The answers that the members and clients of one cluster have got, and the checks of those answers.
struct JournalHistory {
    private var answers: [(answer: JournalAnswer, caller: String)] = []

    /// The number of answered updates.
    var updates: Int { answers.count { $0.answer.update != nil } }

    mutating func add(_ answer: JournalAnswer, to caller: String) { answers.append((answer, caller)) }

    /// Checks that the answers fit one order. Two clusters that answer at once fail this, and so does a cluster that
    /// has forgotten an answered update, or a query that misses one.
    ///
    /// - Throws: `ProgramFailure` with the two answers that contradict each other.
    func checkOrder() throws {
        var owners: [UInt64: String] = [:]
        for (answer, caller) in answers where answer.update != nil {
            guard let other = owners.updateValue(caller, forKey: answer.position) else { continue }
            throw ProgramFailure("Updates of \(other) and of \(caller) both got the position \(answer.position).")
        }
        var earlier = answers.sorted { $0.answer.ended < $1.answer.ended }[...]
        var highest: (position: UInt64, caller: String) = (0, "")
        for (answer, caller) in answers.sorted(by: { $0.answer.began < $1.answer.began }) {
            while let first = earlier.first, first.answer.ended < answer.began {
                if first.answer.position > highest.position { highest = (first.answer.position, first.caller) }
                earlier.removeFirst()
            }
            guard answer.position < highest.position + (answer.update == nil ? 0 : 1) else { continue }
            throw ProgramFailure(
                """
                \(answer.update == nil ? "A query" : "An update") of \(caller) got the position \(answer.position), \
                although \(highest.caller) had got the position \(highest.position) before the call began.
                """)
        }
    }

    /// Checks replicas that were read after all answers had come. The callers go on meanwhile, so one replica may be
    /// longer than another.
    ///
    /// - Throws: `ProgramFailure` if an answered update is not at its position, an update ran twice, or replicas differ.
    func check(_ replicas: [(name: String, updates: [UInt64])]) throws {
        guard let longest = replicas.max(by: { $0.updates.count < $1.updates.count }) else { return }
        for (name, updates) in replicas {
            for (answer, caller) in answers {
                guard let update = answer.update else { continue }
                let index = Int(clamping: answer.position) - 1
                if updates.indices.contains(index), updates[index] == update { continue }
                throw ProgramFailure(
                    "The replica of \(name) lacks the update of \(caller) that got the position \(answer.position).")
            }
            if let index = updates.indices.first(where: { updates[$0] != longest.updates[$0] }) {
                throw ProgramFailure("The replicas of \(name) and \(longest.name) differ at the position \(index + 1).")
            }
        }
        var seen: Set<UInt64> = []
        if let index = longest.updates.firstIndex(where: { !seen.insert($0).inserted }) {
            throw ProgramFailure("The update at the position \(index + 1) ran twice.")
        }
    }
}

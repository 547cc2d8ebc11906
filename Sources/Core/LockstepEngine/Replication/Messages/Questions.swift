import Synchronization

/// This node's calls to all members, until every member has answered.
final class Questions: Sendable {
    private let state = Mutex(State())

    private struct State {
        /// The question counter. It starts at random, so that no node takes the answer to another node's question.
        var askedEver = randomNumber() / 2
        var open: [UInt64: Question] = [:]
        /// The members asked in the present view, in rank order, and the indices of the members that cannot answer.
        var members: [ClusterView.Member] = []
        var silent: [Int] = []

        func question(_ reply: PendingReply) -> Question {
            var question = Question(members: members, reply: reply)
            let error = LockstepError(
                .noAnswer, "The member does not send in the group, so it cannot answer. Set `options.sends` there.")
            for place in silent { question.answers[place] = .failure(error) }
            return question
        }
    }

    private struct Question {
        let members: [ClusterView.Member]
        /// The members' answers, by rank.
        var answers: [EncodedAnswer?]
        let reply: PendingReply

        init(members: [ClusterView.Member], reply: PendingReply) {
            self.members = members
            self.reply = reply
            answers = Array(repeating: nil, count: members.count)
        }

        /// Answers the caller if no member's answer is missing.
        func finishIfComplete() -> Bool {
            let answers = zip(members, answers).compactMap { member, answer in answer.map { MemberAnswer(member, $0) } }
            guard answers.count == members.count else { return false }
            reply.succeed(answers)
            return true
        }
    }

    /// Opens a question to all members; returns its number, and the reply that receives their answers by rank.
    func open() -> (number: UInt64, reply: PendingReply) {
        let reply = PendingReply()
        let number = state.withLock { state in
            state.askedEver += 1
            state.open[state.askedEver] = state.question(reply)
            return state.askedEver
        }
        return (number, reply)
    }

    /// Prepares for a view: questions asked since the previous view ended are sent to its members.
    func begin(_ members: [ClusterView.Member], silent: [Int]) {
        state.withLock { state in
            state.members = members
            state.silent = silent
            state.open = state.open.mapValues { state.question($0.reply) }
        }
    }

    /// Records a member's answer; a second answer from that member is ignored.
    func note(_ answer: EncodedAnswer, to number: UInt64, from rank: Int) {
        change(number) { question in
            guard question.answers.indices.contains(rank), question.answers[rank] == nil else { return }
            question.answers[rank] = answer
        }
    }

    /// Ends a question, with `error` for each member that has not answered.
    func finish(_ number: UInt64, because error: LockstepError) {
        change(number) { question in question.answers = question.answers.map { $0 ?? .failure(error) } }
    }

    /// Ends all open questions, because the view is over and no more answers come.
    func end(because error: LockstepError) {
        for number in state.withLock({ Array($0.open.keys) }) { finish(number, because: error) }
    }

    /// The replies of the questions that are open.
    var replies: [PendingReply] { state.withLock { $0.open.values.map(\.reply) } }

    private func change(_ number: UInt64, _ body: (inout Question) -> Void) {
        state.withLock { state in
            guard var question = state.open[number] else { return }
            body(&question)
            state.open[number] = question.finishIfComplete() ? nil : question
        }
    }
}

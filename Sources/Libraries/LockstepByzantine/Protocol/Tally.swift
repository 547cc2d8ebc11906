/// The answers that a client has for one request. A reply counts when so many parties have signed it that one of them is honest.
package struct Tally {
    package let request: SignedRequest
    package let digest: Digest
    /// The first reply of each party. A nil reply counts too: the request or the reply had no valid encoding.
    private(set) var replies: [Int: [UInt8]?] = [:]

    package init(_ request: SignedRequest) {
        digest = request.digest
        self.request = request
    }

    /// Records a valid answer. Returns true if f + 1 parties have now signed its reply.
    package mutating func add(_ answer: Answer, _ parameters: CommitteeParameters) -> Bool {
        let party = answer.signed.party
        let hasAnswered = replies.keys.contains(party)
        guard answer.request == digest, !hasAnswered else { return false }
        replies.updateValue(answer.reply, forKey: party)
        return replies.values.count { $0 == answer.reply } >= parameters.threshold(of: .result)
    }
}

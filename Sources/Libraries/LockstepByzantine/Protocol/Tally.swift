/// The answers that a client has for one request. A reply counts when so many parties have signed it that one of them is honest.
package struct Tally {
    package let request: SignedRequest
    package let digest: Digest
    /// The first reply of each party.
    private(set) var replies: [Int: [UInt8]?] = [:]

    package init(_ request: SignedRequest) {
        digest = request.digest
        self.request = request
    }

    /// Records a valid answer. Returns true if f + 1 parties have now signed its reply.
    package mutating func add(_ answer: Answer, _ parameters: CommitteeParameters) -> Bool {
        guard answer.request == digest, replies[answer.signed.party] == nil else { return false }
        replies[answer.signed.party] = .some(answer.reply)
        return replies.values.count { $0 == answer.reply } >= parameters.threshold(of: .result)
    }
}

import Lockstep

extension Team {
    /// Waits until all participants have called this method, or are gone. Returns those that have called it.
    ///
    /// - Throws: ``CollectiveError``, or `LockstepError` if this process is out of its cluster.
    @discardableResult
    public nonisolated(nonsending) func barrier() async throws -> [Participant] {
        try await operate { try await round(Signature(.barrier)).contributors }
    }

    /// Gives the root's elements to all participants. The elements of the others are ignored, so they may pass none.
    ///
    /// - Throws: As ``allReduce(_:_:)``, and ``CollectiveError/Code/participantLost`` if the root was lost before it had contributed.
    public nonisolated(nonsending) func broadcast<Element: CollectiveElement>(
        _ input: [Element], from root: Participant
    )
        async throws -> [Element]
    {
        try await operate {
            let outcome = try await round(
                Signature(.broadcast, Element.elementType, root: root),
                root == me ? contribution(ofAll: input) : Contribution())
            guard let share = outcome.share(from: root) else { throw lost(root: root) }
            return root == me ? input : Array(joining: [share])
        }
    }

    /// Gives the elements of each participant to all participants, in the order of the contributors. Their numbers may differ.
    ///
    /// - Throws: As ``allReduce(_:_:)``.
    public nonisolated(nonsending) func allGather<Element: CollectiveElement>(_ input: [Element]) async throws
        -> Agreed<[[Element]]>
    {
        try await operate {
            try await round(Signature(.allGather, Element.elementType), contribution(ofAll: input)).elements(
                own: input, of: me)
        }
    }

    /// Sends one part to each participant, and returns the parts for this one in the order of the contributors.
    ///
    /// The part for a participant that is lost reaches no other participant. Compare ``participants`` before and after the operation to
    /// notice that.
    ///
    /// - Parameter parts: One array for each of ``participants``. Their lengths may differ.
    /// - Throws: As ``allReduce(_:_:)``.
    public nonisolated(nonsending) func allToAll<Element: CollectiveElement>(_ parts: [[Element]]) async throws
        -> Agreed<[[Element]]>
    {
        try await operate {
            let outcome = try await exchangeParts(
                parts.map { ($0, $0.indices) }, Signature(.allToAll, Element.elementType, count: parts.count))
            return outcome.elements(own: parts[outcome.place(of: me)], of: me)
        }
    }

    /// Runs the round of an `allToAll`.
    nonisolated(nonsending) func exchangeParts<Part: Elements>(
        _ parts: [(elements: Part, range: Range<Int>)], _ signature: Signature
    )
        async throws -> Outcome
    {
        guard case let count = roster.count, parts.count != count else {
            var others = parts
            others[rank].range = 0..<0
            return try await round(signature, contribution(parts: others))
        }
        // The round tells the other participants.
        _ = try await round(signature)
        throw CollectiveError(
            .mismatch,
            "`allToAll` has \(parts.count) parts, and \"\(name)\" has \(count) participants. Pass one for each.")
    }

    /// Admits the newcomers that wait, and gives them a state.
    ///
    /// ```swift
    /// let team = try await node.team("training", size: 3)
    /// var model = Model()
    /// repeat {
    ///     model = try await team.synchronize(model)
    ///     model.apply(try await team.allReduce(model.gradient(), .average).value)
    /// } while model.step < 1000
    /// ```
    ///
    /// All participants call this at the places where a newcomer may begin, and a newcomer calls it first. Without newcomers it costs as
    /// much as a ``barrier()``, and the state is not encoded.
    ///
    /// - Returns: At a newcomer, the state of the first participant that was in the team before. At the others, `state` itself.
    /// - Throws: As ``allReduce(_:_:)``. A newcomer gets ``CollectiveError/Code/participantLost`` if all former participants are lost,
    ///   and ``CollectiveError/Code/invalid`` if their state cannot be encoded. It has left the team after any error.
    public nonisolated(nonsending) func synchronize<State: Codable & Sendable>(_ state: State) async throws -> State {
        guard let veterans = isNewcomer ? veterans : try await admit() else { return state }
        return try await transfer(state, from: veterans) ?? state
    }

    /// Runs the first half of ``synchronize(_:)``. Returns the participants that have the state; nil if there are no newcomers.
    package nonisolated(nonsending) func admit() async throws -> [Participant]? {
        try await operate {
            let admitted = try await round(Signature(.synchronize)).receipt.decision.admitted
            return admitted > 0 ? participants.dropLast(admitted) : nil
        }
    }

    /// Runs the second half of ``synchronize(_:)``. Returns the state at a newcomer, and nil at the others.
    package nonisolated(nonsending) func transfer<State: Codable & Sendable>(
        _ state: State, from veterans: [Participant]
    )
        async throws -> State?
    {
        try await operate(isSynchronizing: true) {
            let bytes = try await giveState(state, from: veterans)
            guard isNewcomer else { return nil }
            let given: State = try WireReader.value(in: bytes)
            self.veterans = nil
            return given
        }
    }

    /// The size of the first pieces of a state. If a member refuses a piece as too large, the pieces shrink to an eighth.
    private static let firstPieceBytes = 16 << 20
    /// The size at which pieces stop shrinking, and a refusal becomes the operation's error.
    private static let leastPieceBytes = 1024
    /// The most bytes of an encoding error that a newcomer's error quotes.
    private static let quotedErrorBytes = 1000

    /// The first byte of each piece of a state, which all participants get.
    private enum Piece: UInt8 {
        case more, last
        /// The piece is the text of the error with which the state could not be encoded.
        case failure
    }

    /// Lets the first veteran pass its state on in pieces, or the next veteran if that one is lost. Returns the encoded state at a newcomer.
    private nonisolated(nonsending) func giveState(_ state: some Encodable, from veterans: [Participant]) async throws
        -> [UInt8]
    {
        var pieceBytes = Self.firstPieceBytes
        sources: while let source = participants.first(where: veterans.contains) {
            var bytes = [UInt8]()
            var offset = 0
            var end = Piece.last
            do { if source == me { bytes = try WireWriter.bytes(of: state) } } catch {
                bytes = Array("\(error)".utf8)
                end = .failure
            }
            while !participants.allSatisfy(veterans.contains) {
                var given = Contribution()
                if source == me {
                    let range = offset..<min(offset + pieceBytes, bytes.count)
                    let shares = participants.map { 0..<(veterans.contains($0) ? 1 : 1 + range.count) }
                    let kind = [(range.upperBound == bytes.count ? end : .more).rawValue]
                    given = try contribution(count: 1 + range.count, shares: shares) {
                        bytes.copy(range, to: kind.copy(0..<1, to: $0))
                    }
                }
                do {
                    guard let share = try await round(Signature(.giveState, root: source), given).share(from: source)
                    else {
                        continue sources
                    }
                    offset += pieceBytes
                    let kind = share.withUnsafeBytes { piece in
                        if source != me { bytes += piece.dropFirst() }
                        return piece.first.flatMap(Piece.init)
                    }
                    if kind == .failure, !veterans.contains(me) {
                        let reason = String(decoding: bytes.prefix(Self.quotedErrorBytes), as: UTF8.self)
                        throw CollectiveError(
                            .invalid,
                            "\"\(source)\" cannot encode the state of \"\(name)\": \(reason). Fix its `encode(to:)`.")
                    }
                    if kind != .more { return bytes }
                } catch let error as CollectiveError
                    where error.code == .inputTooLarge && pieceBytes > Self.leastPieceBytes
                {
                    pieceBytes /= 8
                }
            }
            return []
        }
        throw CollectiveError(
            .participantLost, "All participants that had the state of \"\(name)\" are gone. Form the team anew.")
    }

    func contribution(ofAll input: some Elements) throws -> Contribution {
        try contribution(count: input.count * input.elementType.size) { input.copy(input.all, to: $0) }
    }

    /// Returns a contribution that gives each participant some elements of an array.
    func contribution<Part: Elements>(parts: [(elements: Part, range: Range<Int>)]) throws
        -> Contribution
    {
        var end = 0
        let shares = parts.map { part in
            let size = part.range.count * part.elements.elementType.size
            defer { end += size }
            return end..<end + size
        }
        return try contribution(count: end, shares: shares) {
            _ = parts.reduce($0) { $1.elements.copy($1.range, to: $0) }
        }
    }

    func lost(root: Participant) -> CollectiveError {
        CollectiveError(
            .participantLost, "The root \"\(root)\" is no longer in the team \"\(name)\". Choose one of `participants`."
        )
    }
}

extension Team.Outcome {
    /// Returns the position of this participant, which is in the roster of each of its rounds.
    func place(of me: Participant) -> Int { roster.firstIndex { $0.participant == me } ?? 0 }

    func share(from contributor: Participant) -> Blob? {
        zip(roster, receipt.shares).first { $0.0.participant == contributor }?.1
    }

    /// Returns the shares of all contributors as arrays, with `own` in the place of this participant.
    fileprivate func elements<Element: CollectiveElement>(own: [Element], of me: Participant) -> Agreed<[[Element]]> {
        let value = zip(roster, receipt.shares).compactMap { entry, share in
            entry.participant == me ? own : share.map { [Element](joining: [$0]) }
        }
        return Agreed(value: value, contributors: contributors)
    }
}

import Lockstep

extension Team {
    /// Combines the inputs of all participants, and gives each of them the result.
    ///
    /// ```swift
    /// let sum = try await team.allReduce([1, 2, 3] as [Float], .sum)   // [3, 6, 9] among three participants
    /// ```
    ///
    /// - Parameters:
    ///   - input: The same number of elements at every participant, or none.
    ///   - reduction: The way in which the elements at each position are combined.
    /// - Throws: ``CollectiveError``, or `LockstepError` if this process cannot reach its cluster.
    public nonisolated(nonsending) func allReduce<Element: CollectiveElement>(
        _ input: [Element], _ reduction: Reduction
    )
        async throws -> Agreed<[Element]>
    {
        let chunks = try await operate { try await reducedChunks(of: input, reduction) }
        return Agreed(value: Array(joining: chunks.value), contributors: chunks.contributors)
    }

    /// Replaces the input by the result of ``allReduce(_:_:)``, and returns the contributors. This saves allocating a large array.
    ///
    /// The input is unchanged if the operation throws.
    @discardableResult
    public nonisolated(nonsending) func allReduce<Element: CollectiveElement>(
        inPlace values: inout [Element], _ reduction: Reduction
    ) async throws -> [Participant] {
        let chunks = try await operate { [values] in try await reducedChunks(of: values, reduction) }
        values.withUnsafeMutableBytes { $0.fill(with: chunks.value) }
        return chunks.contributors
    }

    /// Combines the inputs of all participants, and gives the result to one of them. The value is nil at the others.
    ///
    /// - Throws: As ``allReduce(_:_:)``, and ``CollectiveError/Code/participantLost`` if the root is gone.
    public nonisolated(nonsending) func reduce<Element: CollectiveElement>(
        _ input: [Element], _ reduction: Reduction, to root: Participant
    ) async throws -> Agreed<[Element]?> {
        try await operate {
            let ranges = participants.map { $0 == root ? input.indices : 0..<0 }
            let signature = Signature(.reduce, Element.elementType, reduction, count: input.count, root: root)
            let outcome = try await round(signature, contribution(of: input, ranges))
            guard participants.contains(root) else { throw lost(root: root) }
            let value =
                root == me
                ? [Element](count: input.count) { combine(input, input.indices, outcome, reduction, into: $0) } : nil
            return Agreed(value: value, contributors: outcome.contributors)
        }
    }

    /// Combines the inputs of all participants, and gives each of them one chunk of the result.
    ///
    /// The chunks follow each other in the order of the contributors, and differ in length by at most one element. `value.range` has the
    /// positions of this participant's chunk.
    ///
    /// - Throws: As ``allReduce(_:_:)``.
    public nonisolated(nonsending) func reduceScatter<Element: CollectiveElement>(
        _ input: [Element], _ reduction: Reduction
    )
        async throws -> Agreed<(range: Range<Int>, elements: [Element])>
    {
        try await operate {
            let (outcome, range) = try await scatter(
                input, Signature(.reduceScatter, Element.elementType, reduction, count: input.count))
            let elements = [Element](count: range.count) { combine(input, range, outcome, reduction, into: $0) }
            return Agreed(value: (range, elements), contributors: outcome.contributors)
        }
    }

    /// Returns the result of an `allReduce`, in pieces.
    ///
    /// A small input goes to all participants. Of a large one, each participant reduces a chunk and passes that on in a second round. If a
    /// participant is lost before it has done so, the survivors begin again.
    nonisolated(nonsending) func reducedChunks(
        of input: some Elements, _ reduction: Reduction
    )
        async throws -> Agreed<[Blob]>
    {
        let size = input.elementType.size
        let signature = Signature(.allReduce, of: input, reduction, count: input.count)
        while input.count * size * max(1, roster.count - 1) > collectives.tuning.oneRoundBytesMax {
            let chunk: Contribution
            do {
                let (outcome, range) = try await scatter(input, signature)
                chunk = try contribution(count: range.count * size) {
                    combine(input, range, outcome, reduction, into: $0)
                }
            }
            let outcome = try await round(Signature(.gatherChunks), chunk)
            if outcome.missing.isEmpty || !collectives.tuning.repeatsAttempts {
                return Agreed(value: outcome.receipt.shares.compactMap(\.self), contributors: outcome.contributors)
            }
        }
        let outcome = try await round(
            signature, contribution(count: input.count * size) { input.copy(input.all, to: $0) })
        let result = try contribution(count: input.count * size) {
            combine(input, input.all, outcome, reduction, into: $0)
        }
        return Agreed(value: [result.data], contributors: outcome.contributors)
    }

    /// Sends each participant its chunk of the input, until a round has lost no participant. Returns the positions of the own chunk.
    nonisolated(nonsending) func scatter(_ input: some Elements, _ signature: Signature)
        async throws -> (Outcome, Range<Int>)
    {
        while true {
            let count = roster.count
            let ranges = (0..<count).map { input.count * $0 / count..<input.count * ($0 + 1) / count }
            let outcome = try await round(signature, contribution(of: input, ranges))
            if outcome.gone.isEmpty { return (outcome, ranges[rank]) }
            try tolerate(lossOf: outcome.gone)
        }
    }

    /// Returns a contribution that gives each other participant the elements at some positions.
    private func contribution(of input: some Elements, _ ranges: [Range<Int>]) throws
        -> Contribution
    {
        var ranges = ranges
        ranges[rank] = 0..<0
        return try contribution(parts: ranges.map { (input, $0) })
    }

    /// Combines some positions of the own input with the shares of the other contributors.
    func combine(
        _ input: some Elements, _ range: Range<Int>, _ outcome: Outcome, _ reduction: Reduction,
        into output: UnsafeMutableRawBufferPointer
    ) {
        input.withBytes(in: range) { own in
            let operands = zip(outcome.roster, outcome.receipt.shares).compactMap { entry, share in
                entry.participant.id == me.id ? Operand.own(own) : share.map(Operand.blob)
            }
            reduction.combine(operands, as: input.elementType, into: output)
        }
    }
}

import Lockstep

// The operations for memory that is not a Swift array. Participants with arrays and with buffers of one dimension can be in one team.
extension Team {
    /// Replaces the elements by the result of ``allReduce(_:_:)``, and returns the contributors.
    ///
    /// The elements are unchanged if the operation throws.
    @discardableResult
    package nonisolated(nonsending) func allReduce(inPlace buffer: ElementBuffer, _ reduction: Reduction) async throws
        -> [Participant]
    {
        let chunks = try await operate { try await reducedChunks(of: buffer, reduction) }
        buffer.memory.fill(with: chunks.value)
        return chunks.contributors
    }

    /// Combines the elements of all participants, and returns this participant's chunk of the result with its positions.
    ///
    /// - Throws: As ``allReduce(_:_:)``.
    package nonisolated(nonsending) func reduceScatter(buffer: ElementBuffer, _ reduction: Reduction) async throws
        -> Agreed<(range: Range<Int>, elements: ElementBuffer)>
    {
        try await operate {
            let (outcome, range) = try await scatter(
                buffer, Signature(.reduceScatter, of: buffer, reduction, count: buffer.count))
            let chunk = ElementBuffer(of: buffer.elementType, count: range.count) {
                combine(buffer, range, outcome, reduction, into: $0)
            }
            return Agreed(value: (range, chunk), contributors: outcome.contributors)
        }
    }

    /// Replaces the elements by those of the root.
    ///
    /// - Throws: As ``broadcast(_:from:)``, and ``CollectiveError/Code/mismatch`` at a participant that has another number of elements
    ///   than the root.
    package nonisolated(nonsending) func broadcast(inPlace buffer: ElementBuffer, from root: Participant) async throws {
        try await operate {
            let outcome = try await round(
                Signature(.broadcast, of: buffer, root: root), root == me ? contribution(ofAll: buffer) : Contribution()
            )
            guard let share = outcome.share(from: root) else { throw lost(root: root) }
            guard share.count == buffer.memory.count else {
                throw CollectiveError(
                    .mismatch,
                    "The root \"\(root)\" has broadcast \(share.count / buffer.elementType.size) elements, and \"\(me)\" has room for \(buffer.count). Give all participants the same shape."
                )
            }
            if root != me { buffer.memory.fill(with: [share]) }
        }
    }

    /// Returns the elements of all contributors one after the other, and the number of each contributor's elements.
    ///
    /// - Throws: As ``allReduce(_:_:)``.
    package nonisolated(nonsending) func allGather(buffer: ElementBuffer) async throws -> Agreed<
        (elements: ElementBuffer, counts: [Int])
    > {
        try await operate {
            joined(
                try await round(Signature(.allGather, of: buffer), contribution(ofAll: buffer)), own: buffer.all,
                of: buffer)
        }
    }

    /// Sends one part to each participant, and returns the parts for this participant as ``allGather(buffer:)`` does.
    ///
    /// - Parameters:
    ///   - buffer: The parts, one after the other.
    ///   - counts: The number of elements for each of ``participants``.
    /// - Throws: As ``allReduce(_:_:)``, and ``CollectiveError/Code/invalid`` if the counts do not add up to the buffer's.
    package nonisolated(nonsending) func allToAll(buffer: ElementBuffer, counts: [Int]) async throws
        -> Agreed<(elements: ElementBuffer, counts: [Int])>
    {
        guard counts.allSatisfy((0...buffer.count).contains), counts.reduce(0, &+) == buffer.count else {
            throw CollectiveError(
                .invalid,
                "The sizes of the parts do not add up to the \(buffer.count) elements of the input. Correct them.")
        }
        let ranges = counts.reduce(into: [Range<Int>]()) {
            $0.append(($0.last?.upperBound ?? 0)..<($0.last?.upperBound ?? 0) + $1)
        }
        return try await operate {
            let outcome = try await exchangeParts(
                ranges.map { (buffer, $0) }, Signature(.allToAll, of: buffer, count: counts.count))
            return joined(outcome, own: ranges[outcome.place(of: me)], of: buffer)
        }
    }

    private func joined(_ outcome: Outcome, own: Range<Int>, of buffer: ElementBuffer) -> Agreed<
        (elements: ElementBuffer, counts: [Int])
    > {
        // Nil stands for this participant's own elements.
        let shares = outcome.contributors.map { $0 == me ? nil : outcome.share(from: $0) }
        let counts = shares.map { $0.map { $0.count / buffer.elementType.size } ?? own.count }
        let elements = ElementBuffer(of: buffer.elementType, count: counts.reduce(0, +)) { memory in
            _ = shares.reduce(memory) { rest, share in share?.withUnsafeBytes(rest.fill) ?? buffer.copy(own, to: rest) }
        }
        return Agreed(value: (elements, counts), contributors: outcome.contributors)
    }
}

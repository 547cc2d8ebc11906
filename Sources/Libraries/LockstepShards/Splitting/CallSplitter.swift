/// A sharded actor whose calls of several shards run where their keys are, so that no entry has to travel.
///
/// This is a two-phase commit. The call is split into one part for each slot. Each slot is locked, and reports what its part would do.
/// One shard decides from all reports, and the slots then run their parts. The runtime does not look into the bytes.
@_spi(Services)
public protocol CallSplitter: LocalKeysUser {
    /// Returns the parts of a call, in the slots of its named keys; nil if the call needs all its entries in one shard. Changes nothing.
    ///
    /// A part may use every key of its slot if the call names the first position of that slot.
    func split(_ call: inout Delivery) throws -> SplitCall?

    /// Returns the most bytes that a call may borrow if it is not split; nil for the usual limit. Reads only the call.
    func loanBytesMax(of call: inout Delivery) throws -> Int?

    /// Returns a report for each part, whose slots this shard has. Changes nothing. An error ends the call without any effect.
    func prepare(_ parts: SlotBytes, header: [UInt8]) throws -> SlotBytes

    /// Decides the call from the reports of all parts. Uses no key. An error ends the call without any effect.
    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision

    /// Runs some parts. Their slots have not changed since their reports, but may be in another shard now.
    ///
    /// Other slots may have run their parts already. So an error stops all shards with `shardsInconsistent`.
    func commit(_ parts: SlotBytes, header: [UInt8]) throws
}

extension CallSplitter {
    /// Returns nil.
    public func loanBytesMax(of call: inout Delivery) throws -> Int? { nil }
}

/// Some bytes for each of some slots.
@_spi(Services)
public typealias SlotBytes = [Int: [UInt8]]

/// A call as a ``CallSplitter`` has split it.
@_spi(Services)
public struct SplitCall: Sendable {
    /// The end of a split call.
    public struct Decision: Sendable {
        let result: [UInt8]
        let replacements: SlotBytes

        /// Creates a decision.
        ///
        /// - Parameters:
        ///   - result: The result of the method.
        ///   - replacements: The parts that run in place of the prepared parts. An empty part does not run.
        public init(returning result: some Encodable, replacing replacements: SlotBytes = [:]) throws {
            self.result = try WireWriter.bytes(of: result)
            self.replacements = replacements
        }
    }

    let header: [UInt8]
    let rule: [UInt8]
    let parts: SlotBytes

    /// Creates a split call.
    ///
    /// - Parameters:
    ///   - header: The inputs that every step needs.
    ///   - rule: The inputs that only the decision needs.
    ///   - parts: The inputs of each slot.
    public init(header: [UInt8], rule: [UInt8], parts: SlotBytes) {
        self.header = header
        self.rule = rule
        self.parts = parts
    }
}

// Runs the actor's own methods in its isolation.
extension CallSplitter {
    nonisolated func runSplit(_ call: EncodedCall) throws -> SplitCall? {
        try inIsolation { actor in try call.withDelivery { try actor.split(&$0) } }
    }

    nonisolated func runLoanBytesMax(_ call: EncodedCall) throws -> Int? {
        try inIsolation { actor in try call.withDelivery { try actor.loanBytesMax(of: &$0) } }
    }

    nonisolated func runPrepare(_ parts: SlotBytes, header: [UInt8]) throws -> SlotBytes {
        try inIsolation { try $0.prepare(parts, header: header) }
    }

    nonisolated func runDecide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision {
        try inIsolation { try $0.decide(rule, reports: reports, header: header) }
    }

    nonisolated func runCommit(_ parts: SlotBytes, header: [UInt8]) throws {
        try inIsolation { try $0.commit(parts, header: header) }
    }
}

extension EncodedCall {
    fileprivate func withDelivery<Value>(_ body: (inout Delivery) throws -> Value) rethrows -> Value {
        try arguments.withUnsafeBytes { arguments in
            var delivery = Delivery(method, arguments, nil)
            return try body(&delivery)
        }
    }
}

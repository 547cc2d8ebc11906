extension ActorReplica {
    /// Runs a call, or the calls of a batch.
    @inline(__always)
    func deliver(_ delivery: inout Delivery, on actor: isolated Actor) {
        if delivery.method == RuntimeMethod.batch {
            deliver(batch: &delivery, on: actor)
        } else {
            actor.deliver(&delivery)
        }
    }

    private func deliver(batch: inout Delivery, on actor: isolated Actor) {
        let reply = batch.pending == nil ? nil : batchReply
        var outcomes = BatchOutcomes()
        var encoded = WireWriter()
        let isEncoded = batch.isEncoded
        var count = 0
        CallList.forEach(of: batch.method, in: batch.reader.buffer) { method, arguments in
            var call = isEncoded ? Delivery(encoding: method, arguments, reply) : Delivery(method, arguments, reply)
            actor.deliver(&call)
            count += 1
            if let reply { outcomes.all.append(reply.takeOutcome()) }
            // An outcome consists of bytes and strings, which can always be encoded.
            if isEncoded { try? BatchOutcomes.write(call.answer ?? .success([]), to: &encoded) }
        }
        metrics.noteCalls(inOneUpdate: count)
        batch.pending?.succeed(outcomes)
        guard isEncoded else { return }
        // The end of the list is one byte, which cannot throw.
        try? BatchOutcomes.write(nil, to: &encoded)
        batch.give(encoded: .success(encoded.bytes))
    }
}

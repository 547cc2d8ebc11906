extension ActorDescription {
    /// The part of the handle that sends many updates as one.
    var batchMembers: String {
        let elements = methods.flatMap(\.elements)
        // The type must not hide one that the methods name.
        let type = "Batch".avoiding(elements.flatMap(\.namesInHeading))
        let calls = "calls".avoiding(elements.map(\.name.withoutBackticks))
        let body =
            ["fileprivate var \(calls): Lockstep.CallBatch"]
            + methods.flatMap { $0.lines { $0.kind == .update ? ["", $0.batchMethod(of: calls)] : [] } }
        return """
            /// Runs the updates that `build` adds as one, and returns the result of `build`. See ``Lockstep/Group/batch(_:)``.
            @discardableResult
            \(access)nonisolated(nonsending) func batch<BatchResult>(
                _ build: (inout \(type)) throws -> BatchResult
            ) async throws -> BatchResult {
                try await self.group.batch { calls in
                    var batch = \(type)(\(calls): calls)
                    defer { calls = batch.\(calls) }
                    return try build(&batch)
                }
            }

            /// The updates of a group of ``\(name.withoutBackticks)`` that run as one.
            \(body.inBraces(after: "\(access)struct \(type): Sendable"))
            """
    }
}

extension MethodDescription {
    fileprivate func batchMethod(of calls: String) -> String {
        encoding(
            for: "self.\(calls).add", effects: "throws", returning: "Lockstep.BatchedCall<\(result ?? "Void")>",
            summary: "/// Adds a call of `\(fullName)`.", attributes: ["@discardableResult"], isMutating: true)
    }
}

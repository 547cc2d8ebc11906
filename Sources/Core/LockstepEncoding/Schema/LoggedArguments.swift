/// Keeps the calls whose arguments cannot be decoded out of the log of a durable group.
///
/// Such a call runs nowhere. But a later build could not tell it from a call that has run and that only the later build
/// rejects, and would refuse to load the log.
package struct LoggedArguments: Sendable {
    /// The updates whose arguments need the check, by number.
    private var methods: [UInt32: ActorSchema.Method] = [:]

    /// Creates the check of a group in memory, which lets all calls pass.
    package init() {}

    package init(_ schema: ActorSchema) {
        for method in schema.methodsByNumber.values where method.kind == .update && !method.parameters.arePlain {
            methods[method.number] = method
        }
    }

    package var isNeeded: Bool { !methods.isEmpty }

    /// Throws ``LockstepError/Code/decodingFailed`` if this build cannot decode the arguments of a call.
    package func check(_ arguments: UnsafeRawBufferPointer, of number: UInt32) throws(LockstepError) {
        guard let method = methods[number] else { return }
        do {
            try method.parameters.check(arguments)
        } catch {
            throw LockstepError(
                .decodingFailed,
                """
                The arguments of "\(method.name)" cannot be decoded, so the call was not sent: \(error). Check that \
                `init(from:)` of their types reads what `encode(to:)` writes.
                """,
                cause: error)
        }
    }
}

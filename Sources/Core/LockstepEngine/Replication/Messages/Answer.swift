/// One member's answer to a call to all members.
///
/// ```swift
/// for answer in try await inventory.all.quantity(of: "bolt") {
///     print(answer.member.name, try answer.value)
/// }
/// ```
public struct Answer<Value> {
    /// The member that the answer belongs to.
    public let member: ClusterView.Member
    /// The result of the member's replica, or why there is none.
    ///
    /// An error that the method threw there comes as ``LockstepError/Code/methodThrew``, with its description, and a member
    /// that said nothing in time as ``LockstepError/Code/noAnswer``.
    public let result: Result<Value, LockstepError>

    /// The result of the member's replica.
    ///
    /// - Throws: The reason why there is no result.
    public var value: Value { get throws(LockstepError) { try result.get() } }

    init(_ member: ClusterView.Member, _ encoded: EncodedAnswer, decode: ([UInt8]) throws -> Value) {
        self.member = member
        do {
            result = .success(try decode(encoded.get()))
        } catch let error as LockstepError {
            result = .failure(error)
        } catch {
            result = .failure(
                LockstepError(
                    .decodingFailed,
                    "The result of \"\(member.name)\" cannot be decoded: \(error). Run one release on all members.",
                    cause: error))
        }
    }
}

extension Answer: Sendable where Value: Sendable {}

/// A member and its encoded answer.
package typealias MemberAnswer = (member: ClusterView.Member, answer: EncodedAnswer)

/// An encoded result, or why there is none.
package typealias EncodedAnswer = Result<[UInt8], LockstepError>

extension EncodedAnswer {
    /// Creates an answer from a closure that encodes a method's result.
    init(_ encode: (inout WireWriter) throws -> Void) {
        do {
            self = try WireWriter.withTemporary { writer in
                try encode(&writer)
                return .success(writer.bytes)
            }
        } catch {
            self = .failure(
                LockstepError(.noAnswer, "\(EncodedOutcome.unencodableResult): \(error)", cause: error))
        }
    }

    /// Creates an answer from the error that a method threw, or that kept it from running.
    package init(failure error: any Error) {
        self =
            switch error {
            case is Redirection: .failure(LockstepError(.methodThrew, "The shard has not run the call.", cause: error))
            case let error as LockstepError: .failure(LockstepError(.noAnswer, error.message, cause: error))
            default: .failure(LockstepError(.methodThrew, "The method threw on this member: \(error)", cause: error))
            }
    }

    /// Returns the answer, with an error in place of a result that exceeds a limit.
    func limited(to limit: ValueLimit) -> EncodedAnswer {
        flatMap { bytes in limit.refusal(ofResult: bytes.count).map { .failure($0) } ?? self
        }
    }

    /// Returns the message that takes the answer to the member that asked.
    func message(to question: UInt64, of rank: Int, method: UInt32) -> CallArguments {
        var writer = WireWriter()
        CallHeader(answering: question, method: method).write(to: &writer)
        writer.writeFixed(UInt64(rank))
        // An outcome consists of bytes and strings, which can always be encoded.
        try? writer.write(EncodedOutcome(mapError { LockstepError($0.code, $0.message) }))
        var message = CallArguments()
        message.room = writer.room
        return message
    }

    /// Decodes the message of an answer; nil if it is malformed.
    static func read(_ payload: UnsafeRawBufferPointer) -> (rank: Int, answer: EncodedAnswer)? {
        let start = CallHeader.size + 8
        // The caller gets `noAnswer` for a member whose answer is malformed.
        guard payload.count >= start,
            let outcome: EncodedOutcome = try? WireReader.value(in: UnsafeRawBufferPointer(rebasing: payload[start...]))
        else { return nil }
        let rank = UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: CallHeader.size, as: UInt64.self))
        return (Int(clamping: rank), outcome.answer)
    }
}

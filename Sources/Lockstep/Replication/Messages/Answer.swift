/// One member's answer to a call to all members.
///
/// ```swift
/// for answer in try await inventory.all.quantity(of: "bolt") {
///     print(answer.member.name, try answer.value)
/// }
/// ```
public struct Answer<Value> {
    /// The member that the answer belongs to.
    public let member: View.Member
    /// The result of the member's replica, or why there is none.
    ///
    /// An error that the method threw there comes as ``LockstepError/Code/methodThrew``, with its description, and a member
    /// that said nothing in time as ``LockstepError/Code/noAnswer``.
    public let result: Result<Value, LockstepError>

    /// The result of the member's replica.
    ///
    /// - Throws: The reason why there is no result.
    public var value: Value { get throws(LockstepError) { try result.get() } }

    init(_ member: View.Member, _ encoded: EncodedAnswer, decode: ([UInt8]) throws -> Value) {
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
typealias MemberAnswer = (member: View.Member, answer: EncodedAnswer)

/// An encoded result, or why there is none.
typealias EncodedAnswer = Result<[UInt8], LockstepError>

extension EncodedAnswer {
    /// The tag that precedes the encoded result or the error text.
    private enum Kind: UInt8 {
        case result
        case thrown
        case none
        case tooLarge
    }

    /// Creates an answer from a closure that encodes a method's result.
    init(_ encode: (inout WireWriter) throws -> Void) {
        var writer = WireWriter()
        do {
            try encode(&writer)
            self = .success(writer.bytes)
        } catch {
            self = .failure(
                LockstepError(.noAnswer, "The result cannot be encoded: \(error)", cause: error))
        }
    }

    /// Creates an answer from the error that a method threw, or that kept it from running.
    init(failure error: any Error) {
        self =
            switch error {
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
        let (kind, content): (Kind, [UInt8]) =
            switch self {
            case .success(let bytes): (.result, bytes)
            case .failure(let error):
                (
                    [.methodThrew: .thrown, .resultTooLarge: .tooLarge][error.code] ?? Kind.none,
                    Array(error.message.cutToSentence.utf8)
                )
            }
        writer.writeByte(kind.rawValue)
        content.withUnsafeBytes { writer.writeRaw($0) }
        var message = CallArguments()
        message.room = writer.room
        return message
    }

    /// Decodes the message of an answer; nil if it is malformed.
    static func read(_ payload: UnsafeRawBufferPointer) -> (rank: Int, answer: EncodedAnswer)? {
        let start = CallHeader.size + 9
        guard payload.count >= start, let kind = Kind(rawValue: payload[start - 1]) else { return nil }
        let rank = UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: CallHeader.size, as: UInt64.self))
        let content = payload[start...]
        let answer: EncodedAnswer =
            switch kind {
            case .result: .success(Array(content))
            case .thrown: .failure(LockstepError(.methodThrew, String(decoding: content, as: UTF8.self)))
            case .tooLarge: .failure(LockstepError(.resultTooLarge, String(decoding: content, as: UTF8.self)))
            case .none: .failure(LockstepError(.noAnswer, String(decoding: content, as: UTF8.self)))
            }
        return (Int(clamping: rank), answer)
    }
}

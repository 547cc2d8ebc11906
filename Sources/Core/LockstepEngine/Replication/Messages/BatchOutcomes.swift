/// The outcomes of the calls of a batch, in their order.
///
/// The caller's own replica gives the results as they are. Other replicas encode, for each call, the bytes of its result or an
/// ``EncodedOutcome``, and then nil.
package struct BatchOutcomes: Sendable, Codable, WireReadable {
    var all: [ReplyOutcome] = []

    init() {}

    package init(wire reader: inout WireReader) throws {
        while reader.peekByte() != WireTag.absent.rawValue {
            let isResult = reader.peekByte() != WireTag.map.rawValue
            all.append(ReplyOutcome(isResult ? .result(try reader.read()) : try reader.read()))
        }
        reader.offset += 1
    }

    /// Returns the outcomes, or throws if there is not one for each call.
    func checked(count: Int) throws(LockstepError) -> [ReplyOutcome] {
        guard all.count == count else {
            throw LockstepError(
                .outcomeUnknown, "A batch of \(count) calls has \(all.count) outcomes. Run one release on all members.")
        }
        return all
    }

    /// Appends the outcome of the next call; nil ends the list.
    static func write(_ answer: EncodedAnswer?, to writer: inout WireWriter) {
        do {
            switch answer {
            case .success(let bytes): try writer.write(bytes)
            case .failure(let error): try writer.write(EncodedOutcome(.failure(error)))
            case nil: writer.writeTag(.absent)
            }
        } catch {
            preconditionFailure("an outcome consists of bytes and strings, which must be encodable: \(error)")
        }
    }

    // The conformance lets a batch take the path of any other update, which never uses these two.

    package init(from decoder: any Decoder) throws { throw WireError.ambiguous(type: "\(Self.self)") }

    package func encode(to encoder: any Encoder) throws { throw WireError.ambiguous(type: "\(Self.self)") }
}

extension ReplyOutcome {
    /// Creates the outcome of a call that has run in another process. The caller decodes the result.
    package init(_ outcome: EncodedOutcome) {
        do {
            self.init(encoded: try outcome.value)
        } catch {
            self.init(error: error)
        }
    }

    /// Creates an outcome whose references belong to a node or a client.
    package init(_ outcome: EncodedOutcome, in scope: ReferenceScope) { self = scope.run { ReplyOutcome(outcome) } }
}

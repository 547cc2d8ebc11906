/// One message of a ``Handshake``.
@Wire
package enum HandshakeMessage: Hashable, Codable {
    /// The caller begins.
    case greeting(nonce: [UInt8])
    /// The called end answers, and proves that it knows the key.
    case answer(nonce: [UInt8], proof: [UInt8])
    /// The caller proves that it knows the key.
    case proof([UInt8])
    /// The caller finds that the answer's proof is of another key.
    case disagreement

    package var isValid: Bool {
        switch self {
        case .greeting(let nonce): nonce.count == Handshake.nonceBytes
        case .answer(let nonce, let proof): nonce.count == Handshake.nonceBytes && proof.count == Handshake.proofBytes
        case .proof(let proof): proof.count == Handshake.proofBytes
        case .disagreement: true
        }
    }
}

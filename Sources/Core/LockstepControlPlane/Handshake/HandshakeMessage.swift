/// One message of a ``Handshake``.
@Wire
package enum HandshakeMessage: Hashable, Codable {
    /// The caller begins.
    case greeting(nonce: [UInt8])
    /// A caller with an issued key begins, and names the grant from which the called end derives that key.
    case grantedGreeting(nonce: [UInt8], grant: String)
    /// The called end answers, with a proof for its key and one for its former key, if it has one.
    case answer(nonce: [UInt8], proof: [UInt8])
    /// The caller proves that it knows the key.
    case proof([UInt8])
    /// The caller finds that the answer's proof is of another key.
    case disagreement

    package var isValid: Bool {
        switch self {
        case .greeting(let nonce): nonce.count == Handshake.nonceBytes
        case .grantedGreeting(let nonce, let grant): nonce.count == Handshake.nonceBytes && Grant(grant) != nil
        case .answer(let nonce, let proof):
            nonce.count == Handshake.nonceBytes
                && [Handshake.proofBytes, 2 * Handshake.proofBytes].contains(proof.count)
        case .proof(let proof): proof.count == Handshake.proofBytes
        case .disagreement: true
        }
    }
}

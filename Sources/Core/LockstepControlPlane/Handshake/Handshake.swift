/// The exchange in which the two ends of a connection prove to each other that they know the cluster's key, before
/// either says anything else. `docs/internals/handshake.md` has the bytes and the reasons.
///
/// Each end draws a nonce and proves that it knows the key by a code over both nonces (HMAC-SHA256). The signed data
/// names the role, so that neither end can be sent its own proof, and the address, so that a proof is good for one
/// place only.
package struct Handshake {
    /// An end of the connection, as the proofs name it.
    package enum Role: String {
        case caller = "lockstep caller 1"
        case called = "lockstep called 1"
    }

    static let nonceBytes = 32
    static let proofBytes = SecretKey.codeBytes

    let role: Role
    private let address: String
    private let acceptsIssuedKeys: Bool
    /// The keys that the other end may prove, the preferred key first.
    private var keys: [SecretKey]
    /// The caller's rights, if it has an issued key. They count only once ``isProven`` is true.
    package private(set) var grant: Grant?
    private let own: [UInt8]
    private var other: [UInt8]?
    /// True once the other end has proved that it knows the key.
    private(set) var isProven = false

    /// - Parameters:
    ///   - address: The address at which the caller has reached the called end.
    ///   - acceptsIssuedKeys: True only at a called end that enforces ``grant``.
    ///   - nonce: Never used twice; tests give one.
    package init(
        as role: Role, at address: String, key: SecretKey, acceptsIssuedKeys: Bool = false,
        nonce: [UInt8] = Self.makeNonce()
    ) {
        self.role = role
        self.address = address
        self.acceptsIssuedKeys = acceptsIssuedKeys
        keys = key.accepted
        grant = key.grant
        own = nonce
    }

    private static func makeNonce() -> [UInt8] {
        // The system's generator asks the kernel for every number.
        (0..<nonceBytes).map { _ in UInt8.random(in: .min ... .max) }
    }

    /// The caller's first message.
    var greeting: HandshakeMessage {
        grant.map { .grantedGreeting(nonce: own, grant: $0.description) } ?? .greeting(nonce: own)
    }

    /// Takes the other's next message, and returns the reply, if any.
    ///
    /// - Throws: `ControlError.otherKey` if the two keys differ, and `ControlError.malformed` for a message that is
    ///   out of turn.
    mutating func take(_ message: HandshakeMessage) throws(ControlError) -> HandshakeMessage? {
        switch (role, message, other) {
        case (.called, .greeting(let nonce), nil):
            other = nonce
            return .answer(nonce: own, proof: proof(of: .called))
        case (.called, .grantedGreeting(let nonce, let text), nil):
            guard acceptsIssuedKeys, let grant = Grant(text) else { throw .otherKey }
            self.grant = grant
            keys = keys.map { $0.issuing(grant) }
            return try take(.greeting(nonce: nonce))
        case (.caller, .answer(let nonce, let proof), nil):
            other = nonce
            try check(proof, of: .called)
            return .proof(self.proof(of: .caller))
        case (.called, .proof(let proof), _?) where !isProven:
            try check(proof, of: .caller)
            return nil
        case (.called, .disagreement, _?) where !isProven:
            throw .otherKey
        default:
            throw .outOfTurn
        }
    }

    private func proof(of signer: Role) -> [UInt8] {
        keys.flatMap { $0.code(of: signed(by: signer)) }
    }

    private mutating func check(_ proof: [UInt8], of signer: Role) throws(ControlError) {
        let codes = [proof.prefix(Self.proofBytes), proof.dropFirst(Self.proofBytes)].map { Array($0) }.filter {
            !$0.isEmpty
        }
        let message = signed(by: signer)
        guard let common = keys.first(where: { key in codes.contains { key.isValid($0, of: message) } }) else {
            throw .otherKey
        }
        keys = [common]
        isProven = true
    }

    /// All parts but the last have a fixed length or a terminator, so that no two handshakes sign the same bytes.
    private func signed(by signer: Role) -> [UInt8] {
        let (callers, calleds) = role == .caller ? (own, other) : (other, own)
        return Array(signer.rawValue.utf8) + [0] + (callers ?? []) + (calleds ?? []) + Array(address.utf8)
    }
}

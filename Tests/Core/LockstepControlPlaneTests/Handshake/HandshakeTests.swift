import Foundation
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("The handshake")
struct HandshakeTests {
    private static let address = "lockstep/1000/shop"

    private func caller(at address: String = address, key: SecretKey = .test) -> Handshake {
        Handshake(as: .caller, at: address, key: key)
    }

    private func called(at address: String = address, key: SecretKey = .test) -> Handshake {
        Handshake(as: .called, at: address, key: key)
    }

    @Test("Two peers with the same key complete the handshake")
    func peersWithOneKeyCompleteTheHandshake() throws {
        var caller = caller()
        var called = called()
        let answer = try #require(try called.take(caller.greeting))
        #expect(!caller.isProven && !called.isProven)
        let proof = try #require(try caller.take(answer))
        #expect(caller.isProven && !called.isProven)
        #expect(try called.take(proof) == nil)
        #expect(called.isProven)
    }

    @Test("Both peers learn that their keys differ")
    func bothFindOutThatTheKeysDiffer() throws {
        var caller = caller(key: .other)
        var called = called()
        let answer = try #require(try called.take(caller.greeting))
        #expect(throws: ControlError.otherKey) { try caller.take(answer) }
        #expect(throws: ControlError.otherKey) { try called.take(.disagreement) }
        #expect(!caller.isProven && !called.isProven)
    }

    @Test("A caller's proof made with another key is rejected")
    func aCallerThatDoesNotCareAboutTheAnswerIsFoundOut() throws {
        var caller = caller(key: .other)
        var called = called()
        _ = try called.take(caller.greeting)
        // It answers itself with its own key, and so gets a proof to show.
        var itself = self.called(key: .other)
        let answer = try #require(try itself.take(caller.greeting))
        let proof = try #require(try caller.take(answer))
        #expect(throws: ControlError.otherKey) { try called.take(proof) }
    }

    @Test("A reflected proof is rejected")
    func reflectedProofIsRejected() throws {
        // A stranger calls a member with the member's own words, or has them said by another connection to it.
        var first = called()
        var second = called()
        guard case .answer(let nonce, let proof)? = try first.take(.greeting(nonce: handshakeBytes)) else {
            throw ControlError.malformed("no answer")
        }
        #expect(throws: ControlError.otherKey) { try first.take(.proof(proof)) }
        guard case .answer(_, let other)? = try second.take(.greeting(nonce: nonce)) else {
            throw ControlError.malformed("no answer")
        }
        #expect(throws: ControlError.otherKey) { try first.take(.proof(other)) }
        // A stranger answers a caller with the caller's nonce.
        var caller = caller()
        guard case .greeting(let own) = caller.greeting else { throw ControlError.malformed("no greeting") }
        #expect(throws: ControlError.otherKey) { try caller.take(.answer(nonce: own, proof: proof)) }
    }

    @Test("A proof is valid for one handshake and one address")
    func aProofIsGoodForOneHandshakeAndOnePlace() throws {
        var caller = caller()
        var called = called()
        let greeting = caller.greeting
        let answer = try #require(try called.take(greeting))
        let proof = try #require(try caller.take(answer))
        var later = self.called()
        _ = try later.take(greeting)
        #expect(throws: ControlError.otherKey) { try later.take(proof) }
        var another = self.caller()
        #expect(throws: ControlError.otherKey) { try another.take(answer) }

        var elsewhere = self.caller(at: "lockstep/1000/shop/1f")
        var here = self.called()
        let other = try #require(try here.take(elsewhere.greeting))
        #expect(throws: ControlError.otherKey) { try elsewhere.take(other) }
    }

    @Test("Handshake steps must come in order, once each")
    func stepsComeInOrderAndOnce() throws {
        var called = called()
        #expect(throws: ControlError.self) { try called.take(.proof(handshakeBytes)) }
        #expect(throws: ControlError.self) { try called.take(.disagreement) }
        var caller = caller()
        #expect(throws: ControlError.self) { try caller.take(.greeting(nonce: handshakeBytes)) }
        let answer = try #require(try called.take(caller.greeting))
        #expect(throws: ControlError.self) { try called.take(caller.greeting) }
        let proof = try #require(try caller.take(answer))
        #expect(throws: ControlError.self) { try caller.take(answer) }
        _ = try called.take(proof)
        #expect(throws: ControlError.self) { try called.take(proof) }
        #expect(throws: ControlError.self) { try called.take(.disagreement) }
    }

    @Test("Every handshake uses a new nonce")
    func noTwoNoncesAreEqual() {
        let greetings = (0..<100).map { _ in caller().greeting }
        for (place, greeting) in greetings.enumerated() { #expect(!greetings[..<place].contains(greeting)) }
    }
}

/// `docs/internals/handshake.md`, whose bytes are compared with the code's.
@Suite("The handshake document")
struct HandshakeDocumentTests {
    private let address = "lockstep/1000/shop"

    @Test("Every message in the handshake document matches the code")
    func everyMessageIsRight() throws {
        var caller = Handshake(as: .caller, at: address, key: .test, nonce: Array(1...32))
        var called = Handshake(as: .called, at: address, key: .test, nonce: Array(33...64))
        let answer = try #require(try called.take(caller.greeting))
        let proof = try #require(try caller.take(answer))
        let document = try String(contentsOf: Self.document, encoding: .utf8)
        for (name, message) in [
            ("greeting", caller.greeting), ("answer", answer), ("proof", proof), ("disagreement", .disagreement),
        ] {
            let bytes = MeshMessage.handshake(message).encoded()
            #expect(RendezvousMessage.handshake(message).encoded() == bytes)
            let text = bytes.map { String(format: "%02X", $0) }.joined(separator: " ")
            #expect(document.contains("| \(name) | `\(text)` |\n"))
        }
    }

    private static let document = packageFolder.appending(path: "docs/internals/handshake.md")
}

extension HandshakeTests {
    /// Returns the called end after a handshake; nil if the handshake fails.
    private func shake(_ key: SecretKey, with own: SecretKey, acceptsIssuedKeys: Bool = true) -> Handshake? {
        var caller = Handshake(as: .caller, at: "here", key: key)
        var called = Handshake(as: .called, at: "here", key: own, acceptsIssuedKeys: acceptsIssuedKeys)
        guard let answer = try? called.take(caller.greeting), let proof = try? caller.take(answer) else { return nil }
        #expect(answer.isValid && proof.isValid)
        _ = try? called.take(proof)
        return called.isProven ? called : nil
    }

    @Test("An issued key proves its own grant and no other, and only where grants are enforced")
    func issuedKeys() throws {
        let grant = try #require(Grant("client web store"))
        let key = SecretKey.test.issuing(grant)
        #expect(shake(key, with: .test)?.grant == grant)
        #expect(shake(key, with: .test, acceptsIssuedKeys: false) == nil)
        #expect(shake(key, with: .other) == nil)
        for other in [nil, Grant("operator web store"), Grant("client web"), Grant("client other store")] {
            #expect(shake(SecretKey(key.bytes, grant: other), with: .test) == nil)
        }
        #expect(
            ["store", "store/0", "store.watches", "stores", "sto"].map(grant.permits) == [
                true, true, true, false, false,
            ])
    }

    @Test("While the key changes, a node works with both keys and with the keys that they have issued")
    func formerKey() throws {
        var both = SecretKey.other
        both.formerBytes = SecretKey.test.bytes
        let grant = try #require(Grant("client web"))
        for key in [SecretKey.test, .other, both] {
            #expect(shake(key, with: both) != nil)
            #expect(shake(both, with: key) != nil)
            #expect(shake(key.issuing(grant), with: both) != nil)
        }
        #expect(shake(SecretKey([9]), with: both) == nil)
    }
}

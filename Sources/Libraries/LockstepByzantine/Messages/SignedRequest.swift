import Lockstep

/// A client's request. A client's numbers grow, and a request runs only if its number is above those that have run.
@Wire
package struct SignedRequest: Sendable, Hashable, Codable {
    package let client: [UInt8]
    package let number: UInt64
    package let body: [UInt8]
    package var signature: [UInt8] = []

    package init(client: [UInt8], number: UInt64, body: [UInt8]) {
        self.client = client
        self.number = number
        self.body = body
    }

    package var statement: Statement { Statement(.request, sequence: number, digest: Cryptography.hash([0], body)) }

    /// The hash of all fields. It covers the signature, so that a liar cannot spoil a batch without changing its digest.
    package var digest: Digest {
        Cryptography.hash(
            [1, UInt8(clamping: client.count), UInt8(clamping: signature.count)] + client + signature
                + .init(number: number), body)
    }

    /// The bytes that are counted for the key, the number and the signature of a request.
    private static var overheadBytes: Int { 128 }

    /// The approximate size in bytes.
    var byteCount: Int { Self.overheadBytes + body.count }
}

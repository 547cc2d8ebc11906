/// The outcome of one request, before a party signs it as an ``Answer``.
package struct Reply {
    /// The public key of the client.
    let client: [UInt8]
    /// The digest of the request.
    let request: Digest
    /// The encoded reply; nil if the request could not be decoded, or its reply could not be encoded.
    let body: [UInt8]?

    package init(client: [UInt8], request: Digest, body: [UInt8]?) {
        self.client = client
        self.request = request
        self.body = body
    }
}

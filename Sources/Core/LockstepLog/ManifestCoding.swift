/// Turns a manifest into bytes and back. The encoding belongs to the module above this one.
package struct ManifestCoding: Sendable {
    let encode: @Sendable (Manifest) -> [UInt8]
    let decode: @Sendable ([UInt8]) -> Manifest?

    package init(encode: @escaping @Sendable (Manifest) -> [UInt8], decode: @escaping @Sendable ([UInt8]) -> Manifest?)
    {
        self.encode = encode
        self.decode = decode
    }
}

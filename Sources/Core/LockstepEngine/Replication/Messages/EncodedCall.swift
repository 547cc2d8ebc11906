/// A call that is kept to run later: the number of its method, and its encoded arguments.
@Wire
package struct EncodedCall: Codable, Sendable, Hashable {
    package let method: UInt32
    package let arguments: [UInt8]

    package init(method: UInt32, arguments: [UInt8]) {
        self.method = method
        self.arguments = arguments
    }

    /// Encodes a call.
    ///
    /// - Throws: ``LockstepError/Code/encodingFailed``.
    package init(_ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) throws {
        self.method = method
        self.arguments = try withUnsafeTemporaryAllocation(byteCount: 256, alignment: 8) { scratch in
            var call = CallArguments(lent: scratch)
            try call.addAll(arguments)
            return call.bytes
        }
    }
}

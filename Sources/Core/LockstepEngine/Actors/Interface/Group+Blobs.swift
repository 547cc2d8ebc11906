extension Group {
    /// Returns a blob that a call of this node can pass on without copying it.
    ///
    /// ```swift
    /// let frame = try frames.group.makeBlob(count: 1 << 20) { bytes in camera.read(into: &bytes) }
    /// try await frames.show(frame)
    /// ```
    ///
    /// A large blob of a member occupies the node's pool (``NodeConfiguration/bufferPoolBytes``) until it is dropped, so do not keep it
    /// after its call. While the pool is used up, and in a client, the blob is in ordinary memory.
    ///
    /// - Parameters:
    ///   - count: The number of bytes.
    ///   - fill: Writes every byte. The memory may hold the bytes of an earlier call.
    /// - Throws: ``LockstepError/Code/messageTooLarge`` if `count` is negative or above 1 GiB, or the error of `fill`.
    public func makeBlob(count: Int, _ fill: (inout MutableRawSpan) throws -> Void) throws -> Blob {
        try makeBlob(count: count, shares: nil) { memory in
            var bytes = memory.mutableBytes
            try fill(&bytes)
        }
    }

    /// Returns a blob of which each replica may read only its share.
    ///
    /// - Parameter shares: The offsets that each member reads, by incarnation; nil for all offsets. Other bytes need not travel.
    @_spi(Services)
    public func makeBlob(
        count: Int, shares: @autoclosure () -> [UInt64: Range<Int>]?,
        _ fill: (UnsafeMutableRawBufferPointer) throws -> Void
    ) throws -> Blob {
        if case .member(let channel) = way, count >= channel.queue.payloadMax / 2, count <= channel.valueLimit.bytes,
            count <= channel.queue.spreadBytesMax, let loan = channel.current.queue.bulk?.pool.lend(count)
        {
            loan.envelope.shares = shares()
            try fill(loan.envelope.content)
            return Blob(loan.content)
        }
        guard (0...ValueLimit.range.upperBound).contains(count), let memory = ZeroedMemory(count: count) else {
            throw LockstepError(
                .messageTooLarge,
                "A blob of \(count) bytes cannot be made. Ask for 0 to 1073741824 bytes, or free memory.")
        }
        try fill(memory.buffer)
        return Blob(memory.bytes)
    }
}

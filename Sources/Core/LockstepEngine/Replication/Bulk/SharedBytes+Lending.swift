extension SharedBytes {
    /// The most bytes that are copied on the replica's own thread.
    private static let copiedAtOnceMax = 1 << 20

    /// Runs a large message, whose blobs share its memory. The blobs that the method keeps are copied afterwards.
    func lend(to run: (UnsafeRawBufferPointer) -> Void) {
        let kept = BlobLoan.with(self, run)
        let copy: @Sendable () -> Void = { for blob in kept { blob.detach() } }
        guard kept.reduce(0, { $0 + $1.count }) > Self.copiedAtOnceMax else { return copy() }
        BlockingThread.run(named: "lockstep-blob", copy)
    }
}

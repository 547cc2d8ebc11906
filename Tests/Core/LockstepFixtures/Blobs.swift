@testable import Lockstep
@testable import LockstepEncoding

@Replicated
distributed actor Blobs {
    private var kept: [Blob] = []
    private var digests: [UInt64] = []
    /// For each blob, true if this replica has read it in its sender's memory.
    @Local private var inPlace: [Bool] = []

    distributed func read(_ label: String, _ blob: Blob, keeping: Bool) -> UInt64 {
        digests.append(blob.digest &+ UInt64(label.count))
        inPlace.append(blob.isPooled)
        if keeping { kept.append(blob) }
        return digests[digests.count - 1]
    }

    distributed func read(_ bytes: [UInt8]) { digests.append(Blob(bytes).digest) }

    @Query distributed func all() -> [UInt64] { digests }

    @Query distributed func keptBlobs() -> [Blob] { kept }

    @Query distributed func wasInPlace() -> [Bool] { inPlace }
}

extension Blob {
    var digest: UInt64 { withUnsafeBytes { StableHash.of($0) } }

    /// Returns bytes that differ from block to block.
    static func pattern(_ count: Int, _ seed: Int) -> [UInt8] {
        Array(
            (0...count / 4093).map { [UInt8](repeating: UInt8(truncatingIfNeeded: $0 * 31 + seed), count: 4093) }
                .reduce(into: [], +=).prefix(count))
    }
}

extension Blobs.Handle {
    func makeBlob(_ bytes: [UInt8]) throws -> Blob {
        try group.makeBlob(count: bytes.count) { span in span.withUnsafeMutableBytes { $0.copyBytes(from: bytes) } }
    }

    /// The number of versions, which each part of an update counts as.
    var versions: UInt64 { get async throws { try await group.status().updates } }
}

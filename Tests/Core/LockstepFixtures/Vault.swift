import Foundation
import Lockstep
import Synchronization

/// Keeps the last value that it was given.
@Replicated
distributed actor Vault {
    private var value = Data()
    private var calls = 0

    /// Returns the former value.
    @discardableResult
    distributed func put(_ value: Data) -> Data {
        calls += 1
        return exchange(&self.value, with: value)
    }

    distributed func put(parcels: [Parcel]) {}

    /// Returns the number of calls so far.
    @discardableResult
    distributed func count() -> Int {
        calls += 1
        return calls
    }

    distributed func make(_ count: Int) -> Data { Data(count: count) }

    @Query distributed func get() -> Data { value }
    @Query distributed func has(_ value: Data) -> Bool { self.value == value }
    @Query distributed func zeros(_ count: Int) -> Data { Data(count: count) }
}

/// A megabyte that counts how often it is encoded.
struct Parcel: Codable {
    /// Each parcel has its own counter, because hosting a vault encodes a sample parcel, and other tests do that at any time.
    final class Counter: Sendable {
        let encodings = Atomic(0)
    }

    let counter = Counter()

    init() {}
    init(from decoder: any Decoder) throws {}

    func encode(to encoder: any Encoder) throws {
        counter.encodings.add(1, ordering: .relaxed)
        try Data(count: 1 << 20).encode(to: encoder)
    }
}

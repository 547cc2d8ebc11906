/// Hashes the state of a replica. Equal states have equal hashes on every machine and in every run.
///
/// All NaNs are alike, since the bits of a computed one depend on the machine; zero and minus zero differ.
/// The order in which properties are combined does not matter, their names do.
@_documentation(visibility: internal)
public struct StateHasher: Sendable {
    private var sum: UInt64 = 0
    /// The hash of each property by itself, if that is asked for.
    package private(set) var fields: [(name: String, nameHash: UInt64, hash: UInt64)] = []
    private let keepsFields: Bool
    /// The number of elements that the hasher still takes before it is full. Most hashers have no limit.
    private var elementsLeft = WireWriter.hashElementsMax
    /// True if the state exceeds the hasher's limit, in which case there is no hash.
    package private(set) var isFull = false

    /// No value is encoded as this byte: it represents values that throw when they are encoded.
    private static let failure: UInt8 = 0xFF
    /// Memory on the stack, in which most properties fit.
    private static let scratchSize = 512
    /// The most elements that a quick hasher takes: milliseconds of work in a debug build, and a few microseconds in others.
    private static let quickElements = 256
    /// The most bytes of one property that a quick hasher takes.
    private static let quickBytes = 1 << 14

    /// Makes the hasher of an empty state.
    package init() { keepsFields = false }

    /// Makes a hasher that also keeps the hash of each property.
    ///
    /// - Parameter isQuick: True if the hasher gives up on a large state.
    package init(keepingFields: Bool = false, isQuick: Bool = false) {
        keepsFields = keepingFields
        if isQuick { elementsLeft = Self.quickElements }
    }

    /// Adds a property.
    ///
    /// A value that throws when it is encoded counts as one fixed value. Replicas on which it throws have
    /// equal hashes, whatever it holds.
    public mutating func combine<T: Codable & Sendable>(_ value: T, named name: String) {
        combine(named: name, isDigest: T.self is any StateCollection.Type) { try $0.write(value) }
    }

    /// Adds a property that the audit compares only between replicas in which its values have the same fields.
    package mutating func combine<T: Codable & Sendable>(_ value: T, named name: String, fields names: String) {
        combine(value, named: name)
        if keepsFields, fields.last?.name == name { fields[fields.count - 1].nameHash ^= StableHash.of(names) }
    }

    /// Returns the hash of the values that `write` encodes, which is the same on every machine and in every run. It is no
    /// protection against an adversary.
    ///
    /// - Parameter seed: Another hash, which the result depends on.
    public static func digest(seed: UInt64 = 0, _ write: (inout WireWriter) throws -> Void) -> UInt64 {
        withUnsafeTemporaryAllocation(byteCount: scratchSize, alignment: 8) { scratch in
            var writer = WireWriter(lent: scratch, hashing: .max)
            do {
                try write(&writer)
            } catch {
                writer.truncate(to: 0)
                writer.writeByte(failure)
            }
            return writer.withBytes { StableHash.of($0, seed: seed) }
        }
    }

    /// Adds a property whose value `write` encodes.
    ///
    /// - Parameter isDigest: True for a ``StateCollection``. The audit does not compare its hash with that of a standard
    ///   collection of the same name, which a member of an earlier release may have.
    @inline(__always)
    package mutating func combine(
        named name: String, isDigest: Bool = false, _ write: (inout WireWriter) throws -> Void
    ) {
        guard !isFull else { return }
        // A sum does not depend on the order.
        let hash = withUnsafeTemporaryAllocation(byteCount: Self.scratchSize, alignment: 8) { scratch in
            var writer = WireWriter(lent: scratch, hashing: elementsLeft)
            name.write(to: &writer)
            let start = writer.count
            do {
                try write(&writer)
            } catch WireError.tooMany {
                isFull = true
            } catch {
                writer.truncate(to: start)
                writer.writeByte(Self.failure)
            }
            if elementsLeft < WireWriter.hashElementsMax {
                elementsLeft = writer.elementsLeft
                if writer.count > Self.quickBytes { isFull = true }
            }
            return isFull ? 0 : writer.withBytes { StableHash.of($0) }
        }
        sum &+= hash
        if keepsFields { fields.append((name, StableHash.of(name) ^ (isDigest ? 1 : 0), hash)) }
    }

    /// Returns the hash of the combined values.
    package func finalize() -> UInt64 {
        StableHash.mix(sum, 0)
    }
}

/// A fast hash that is the same in every process and every release, so that replicated state may depend on it.
///
/// It is not cryptographic: an attacker can construct collisions.
@_documentation(visibility: internal)
public enum StableHash {
    // Odd numbers with about as many ones as zeros, from the digits of π.
    private static let first: UInt64 = 0x243F_6A88_85A3_08D3
    private static let second: UInt64 = 0x1319_8A2E_0370_7345
    private static let third: UInt64 = 0xA409_3822_299F_31D1

    /// Returns the hash of some bytes. Another seed gives an unrelated hash.
    public static func of(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        var hash = seed ^ first
        var offset = 0
        while offset + 8 <= bytes.count {
            let word = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            hash = mix(hash, UInt64(littleEndian: word))
            offset += 8
        }
        var tail: UInt64 = 0
        while offset < bytes.count {
            tail = tail << 8 | UInt64(bytes[offset])
            offset += 1
        }
        // The count tells a tail of zeros from none.
        return mix(mix(hash, tail), UInt64(bytes.count))
    }

    /// Hashes the UTF-8 of a text.
    package static func of(_ text: String) -> UInt64 { Array(text.utf8).withUnsafeBytes { of($0) } }

    /// Returns a hash that depends on an earlier hash and on one more word.
    public static func mix(_ hash: UInt64, _ word: UInt64) -> UInt64 {
        let product = (hash ^ word ^ second).multipliedFullWidth(by: third)
        // Adding the hash again keeps it alive where the product is zero.
        return (product.high ^ product.low) &+ (hash << 29 | hash >> 35)
    }
}

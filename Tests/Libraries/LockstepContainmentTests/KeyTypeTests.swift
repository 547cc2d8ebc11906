import Foundation
import LockstepShards
import LockstepTesting
import Testing

private struct WrappedName: RawRepresentable, ShardKey { let rawValue: String }

private struct FaithfulName: RawRepresentable, ShardKey {
    let rawValue: String

    var keyBytes: [UInt8] { Array(rawValue.utf8) }
}

private struct FoldedName: RawRepresentable, ShardKey {
    let rawValue: String

    var keyBytes: [UInt8] { Array(rawValue.lowercased().utf8) }
}

private enum Plain {
    @Replicated(key: String.self) distributed actor Wallet {
        private var cents = 0

        distributed func add(_ amount: Int) { cents += amount }
    }
}

private enum Wrapped {
    @Replicated(key: WrappedName.self, level: 2) distributed actor Wallet {
        private var cents = 0

        distributed func add(_ amount: Int) { cents += amount }
    }
}

private enum Faithful {
    @Replicated(key: FaithfulName.self, level: 2) distributed actor Wallet {
        private var cents = 0

        distributed func add(_ amount: Int) { cents += amount }
    }
}

private enum Folded {
    @Replicated(key: FoldedName.self, level: 2) distributed actor Wallet {
        private var cents = 0

        distributed func add(_ amount: Int) { cents += amount }
    }
}

private enum Numbered {
    @Replicated(key: UUID.self, level: 2) distributed actor Wallet {
        private var cents = 0

        distributed func add(_ amount: Int) { cents += amount }
    }
}

@Suite("A release that changes the type of its keys")
struct KeyTypeTests {
    @Test("The release is refused if it would find its keys in other slots, although their encoding is the same")
    func otherSlots() {
        for schema in [Wrapped.Wallet.schema, Folded.Wallet.schema, Numbered.Wallet.schema] {
            #expect(schema.difference(fromDisk: Plain.Wallet.schema)?.contains("other slots") == true)
        }
    }

    @Test("The release is accepted if its keys keep their bytes")
    func sameSlots() { #expect(Faithful.Wallet.schema.difference(fromDisk: Plain.Wallet.schema) == nil) }
}

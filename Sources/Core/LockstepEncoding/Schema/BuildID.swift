import CLockstep

/// The identity of an actor's code. Replicas with equal identities decode arguments alike.
package enum BuildID {
    /// Returns true if two builds may treat an update differently. The ID 0 stands for any build.
    package static func differ(_ one: UInt64, _ other: UInt64) -> Bool { one != other && one != 0 && other != 0 }

    /// A program without a build ID differs from all others.
    private static let ofProgram = lockstep_build_id() == 0 ? UInt64.random(in: 0 ... .max) : lockstep_build_id()

    /// Returns the identity of an actor in this program, which may have several of one name.
    package static func of(_ actor: Any.Type) -> UInt64 {
        // The name of a private type has an address in it, which differs from process to process.
        let name = String(reflecting: actor).split(separator: ".").filter { !$0.hasPrefix("(") }.joined(separator: ".")
        return StableHash.mix(ofProgram, StableHash.of(name))
    }
}

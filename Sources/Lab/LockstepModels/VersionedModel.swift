import LockstepCoreTesting

/// The model of registers and shared maps: each key has a value whose version grows.
///
/// ```swift
/// try checkLinearizability(of: operations, against: VersionedModel(), partitionedBy: \.key)
/// ```
package struct VersionedModel: SequentialModel {
    /// An operation on the value of a key.
    package enum Input: Hashable, Sendable {
        /// Returns the value and its version.
        case get(String)
        /// Puts a value, identified by a unique number other than 0. Nothing is put if the current version differs from
        /// `replacing`; nil replaces any version.
        case put(String, UInt64, replacing: UInt64?)

        /// The key of the value.
        package var key: String {
            switch self {
            case .get(let key), .put(let key, _, _): key
            }
        }
    }

    /// The result of an operation: the value read, 0 for none; or the version that was put, nil if none was.
    package struct Output: Sendable {
        /// The number of the value, 0 for none.
        package let value: UInt64
        /// The value's version; nil for a put that did not take effect.
        package let version: UInt64?

        /// Makes an output.
        package init(value: UInt64, version: UInt64?) {
            self.value = value
            self.version = version
        }
    }

    /// The value of a key.
    package struct State: Hashable, Sendable {
        var value: UInt64 = 0
        /// The version; nil if no operation has returned it.
        var version: UInt64? = 0
    }

    /// The initial state: the key has no value.
    package let initial = State()

    /// Makes the model.
    package init() {}

    /// Refuses a value that is not the last one, a version that does not grow, and a put that replaces another version
    /// than the one it names.
    package func step(_ state: State, _ input: Input, _ output: Output?) -> State? {
        switch input {
        case .get:
            guard let output else { return state }
            guard output.value == state.value, state.version == nil || state.version == output.version else {
                return nil
            }
            return State(value: output.value, version: output.version)
        case .put(_, let value, let replaced):
            let mayReplace = replaced == nil || state.version == nil || state.version == replaced
            guard let output else { return mayReplace ? State(value: value, version: nil) : state }
            guard let version = output.version else {
                return replaced == nil || state.version == replaced ? nil : state
            }
            let formerVersion = state.version ?? 0
            return mayReplace && version > formerVersion ? State(value: value, version: version) : nil
        }
    }
}

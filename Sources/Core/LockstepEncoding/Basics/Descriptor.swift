import Glibc

/// The owner of a file descriptor, which closes the descriptor when its last reference is released.
///
/// Keep a reference for as long as ``number`` is in use.
@_documentation(visibility: internal)
public final class Descriptor: Sendable {
    /// The descriptor's number, for system calls.
    public let number: Int32

    /// Takes over an open descriptor, which no other code may close.
    public init(owning number: Int32) {
        precondition(number >= 0, "only an open descriptor can be owned")
        self.number = number
    }

    deinit {
        close(number)
    }
}

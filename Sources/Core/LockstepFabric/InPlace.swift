import Synchronization

/// A field that keeps Swift from copying the value that contains it.
///
/// Swift passes a large value to its own methods as a copy, even a noncopyable one, and copying takes as long as many
/// of the methods. Swift passes the address instead if the value contains an atomic.
@usableFromInline
package struct InPlace: ~Copyable, Sendable {
    private let unused = Atomic<Bool>(false)

    package init() {}
}

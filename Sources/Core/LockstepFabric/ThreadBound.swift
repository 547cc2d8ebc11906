/// A value that belongs to one thread.
///
/// Swift checks at run time that accesses to a property of a class do not overlap. In a turn of the poller, which
/// is a few hundred nanoseconds of such accesses, that was a sixth of the time; so here it is checked in debug builds
/// only.
///
/// `@unchecked Sendable` is omitted on purpose: the value never leaves its thread.
@usableFromInline
package final class ThreadBound<Value: ~Copyable> {
    /// The memory that holds the value.
    @usableFromInline package let place: Place

    package init(_ value: consuming Value) { place = Place(value) }

    deinit { place.free() }

    /// The value. It must not be changed while it is in use.
    @inlinable @inline(__always)
    package var value: Value {
        _read { yield place.value }
        _modify { yield &place.value }
    }

    /// Access to the value for code that knows that its owner stays alive. Retaining the owner each time would take
    /// longer than many of the accesses do.
    @usableFromInline
    package struct Place {
        @usableFromInline let pointer: UnsafeMutablePointer<Value>
        #if DEBUG
            /// The number of reads in progress; negative during a modification.
            private let accesses = UnsafeMutablePointer<Int>.allocate(capacity: 1)
        #endif

        fileprivate init(_ value: consuming Value) {
            pointer = .allocate(capacity: 1)
            pointer.initialize(to: value)
            #if DEBUG
                accesses.initialize(to: 0)
            #endif
        }

        fileprivate func free() {
            pointer.deinitialize(count: 1)
            pointer.deallocate()
            #if DEBUG
                accesses.deallocate()
            #endif
        }

        @inlinable @inline(__always)
        package var value: Value {
            _read {
                beginReading()
                defer { endReading() }
                yield pointer.pointee
            }
            nonmutating _modify {
                beginChanging()
                defer { endChanging() }
                yield &pointer.pointee
            }
        }

        #if DEBUG
            @usableFromInline func beginReading() {
                precondition(accesses.pointee >= 0, "a value must not be read while it is changed")
                accesses.pointee += 1
            }

            @usableFromInline func endReading() { accesses.pointee -= 1 }

            @usableFromInline func beginChanging() {
                precondition(accesses.pointee == 0, "a value must not be changed while it is in use")
                accesses.pointee = -1
            }

            @usableFromInline func endChanging() { accesses.pointee = 0 }
        #else
            @inlinable @inline(__always) func beginReading() {}
            @inlinable @inline(__always) func endReading() {}
            @inlinable @inline(__always) func beginChanging() {}
            @inlinable @inline(__always) func endChanging() {}
        #endif
    }
}

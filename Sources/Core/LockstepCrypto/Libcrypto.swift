import CLibcrypto

/// Lockstep's own context in the system's libcrypto.
///
/// The context is independent of the host's `openssl.cnf`, and of other users of libcrypto in the process, such as Python. It always has
/// the built-in algorithms, so a hash or a signature of well-formed input can fail only if the process is out of memory.
package enum Libcrypto {
    /// The `OSSL_LIB_CTX`, which libcrypto lets all threads share.
    package nonisolated(unsafe) static let context: OpaquePointer = {
        // By default, libcrypto frees its state at exit, while the threads of a node may still use it.
        ensure(OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil), "start")
        return ensure(OSSL_LIB_CTX_new(), "create a context")
    }()

    /// Returns the reason for this thread's last failure, and clears the thread's queue of errors.
    ///
    /// Call this function after each failure. An error that stays in the queue would be reported by the next user of libcrypto.
    @discardableResult
    package static func takeError() -> String {
        defer { ERR_clear_error() }
        guard let reason = ERR_reason_error_string(ERR_peek_last_error()) else { return "libcrypto gives no reason" }
        return String(cString: reason)
    }

    /// Asserts that a call has succeeded. Use it for calls that only a lack of memory can fail.
    package static func ensure(_ result: Int32, _ action: StaticString) {
        precondition(result > 0, "libcrypto cannot \(action): \(takeError()).")
    }

    /// Asserts that a call has returned an object. Use it for calls that only a lack of memory can fail.
    package static func ensure<Pointer>(_ pointer: Pointer?, _ action: StaticString) -> Pointer {
        guard let pointer else { preconditionFailure("libcrypto cannot \(action): \(takeError()).") }
        return pointer
    }
}

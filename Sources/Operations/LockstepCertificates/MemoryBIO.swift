import CLibcrypto
import LockstepCrypto

/// The text buffers through which libcrypto reads and writes PEM.
enum MemoryBIO {
    /// Calls `read` with a `BIO` that holds `text`, and returns the object that it has read; nil if the text has no such object.
    static func reading(_ text: String, _ read: (OpaquePointer) -> OpaquePointer?) -> OpaquePointer? {
        text.withCString { bytes in
            let bio = Libcrypto.ensure(BIO_new_mem_buf(bytes, -1), "allocate a buffer")
            defer { BIO_free(bio) }
            let object = read(bio)
            // The caller's error names the file, and so says more than the parser's error.
            Libcrypto.takeError()
            return object
        }
    }

    /// Calls `write` with an empty `BIO`, and returns the text that it has written.
    static func writing(_ write: (OpaquePointer) -> Int32) -> String {
        let bio = Libcrypto.ensure(BIO_new(BIO_s_mem()), "allocate a buffer")
        defer { BIO_free(bio) }
        Libcrypto.ensure(write(bio), "write PEM")
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(bio))
        Libcrypto.ensure(BIO_read(bio, &bytes, Int32(bytes.count)), "read a buffer")
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Gives no passphrase. Without this callback, libcrypto would ask for the passphrase of an encrypted file on the terminal.
    static let noPassphrase:
        @convention(c) (UnsafeMutablePointer<CChar>?, Int32, Int32, UnsafeMutableRawPointer?) -> Int32 = {
            _, _, _, _ in -1
        }
}

import CLockstepLibrary
import Glibc
import Lockstep
import LockstepCollectives
import LockstepCoordination

// The conversions between C and Swift. The other files of this module only pass pointers on to these.

/// A mistake of the library's caller.
struct Misuse: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

extension String {
    init(text: UnsafePointer<CChar>?) throws {
        guard let text = text.flatMap(String.init(validatingCString:)) else {
            throw Misuse("A text is NULL, or is not UTF-8. Pass a valid text.")
        }
        self = text
    }
}

extension [String] {
    /// Reads texts up to the first NULL.
    init(texts: UnsafePointer<UnsafePointer<CChar>?>?) throws {
        self = []
        while let text = texts?[count] { append(try String(text: text)) }
    }
}

extension Array where Element: BitwiseCopyable {
    init(_ start: UnsafePointer<Element>?, count: Int) throws {
        guard count == 0 || start != nil, (0..<1 << 40).contains(count) else {
            throw Misuse(
                "An array of \(UInt(bitPattern: count)) elements is NULL, or too long. Pass its address and its length."
            )
        }
        self.init(UnsafeBufferPointer(start: start, count: count))
    }
}

extension [UInt8] {
    init(_ bytes: lockstep_bytes) throws {
        try self.init(bytes.data?.assumingMemoryBound(to: UInt8.self), count: bytes.size)
    }
}

/// Returns the structure that the caller has passed.
func required<Value>(_ pointer: UnsafePointer<Value>?) throws -> Value {
    guard let pointer else { throw Misuse("The pointer to a \(Value.self) is NULL. Pass its address.") }
    return pointer.pointee
}

extension Duration {
    /// Returns nil for a negative number, which stands for no limit or the usual limit.
    init?(timeout seconds: Double) {
        guard seconds >= 0 else { return nil }
        self = .nanoseconds(Int64(min(seconds, 1e9) * 1e9))
    }
}

extension ElementBuffer {
    convenience init(_ array: UnsafePointer<lockstep_array>?) throws {
        let array = try required(array)
        guard let type = ElementType(rawValue: Int(array.type)) else {
            throw Misuse("The type of the elements is \(array.type); it must be a lockstep_element.")
        }
        try self.init(borrowing: array.elements, of: type, shape: [Int](array.shape, count: array.dimensions))
    }

    convenience init(copying bytes: Blob) {
        self.init(of: .uint8, count: bytes.count) { memory in bytes.withUnsafeBytes { memory.copyMemory(from: $0) } }
    }
}

/// The end of an operation, with the memory that its `lockstep_result` points to.
///
/// `@unchecked Sendable`: that memory is written only here.
final class CResult: @unchecked Sendable {
    let outcome: Outcome
    private(set) var fields = lockstep_result()

    init(_ outcome: Outcome) {
        var (outcome, value) = (outcome, outcome.value)
        outcome.value = []
        self.outcome = outcome
        if let error = outcome.error {
            let (code, message) = Self.describe(error)
            (fields.error_code, fields.error_message) = (UnsafePointer(strdup(code)), UnsafePointer(strdup(message)))
            if let (type, bytes) = (error as? LockstepError)?.encodedError {
                (fields.error_type, value) = (UnsafePointer(strdup(type)), bytes)
            } else if let call = (error as? LockstepError)?.callID {
                value = (try? WireWriter.bytes(of: call)) ?? []
            }
        }
        if !value.isEmpty {
            let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: value.count, alignment: 1)
            value.withUnsafeBytes(memory.copyMemory)
            fields.value = lockstep_bytes(data: memory.baseAddress, size: memory.count)
        }
        fields.payload = lockstep_bytes(
            data: outcome.payload?.memory.baseAddress, size: outcome.payload?.memory.count ?? 0)
        fields.number = outcome.number
    }

    deinit {
        for text in [fields.error_code, fields.error_message, fields.error_type] {
            free(UnsafeMutablePointer(mutating: text))
        }
        fields.value.data?.deallocate()
    }

    private static func describe(_ error: any Error) -> (code: String, message: String) {
        switch error {
        case let error as LockstepError: (error.code.description, error.message)
        case let error as CoordinationError: (error.code.description, error.message)
        case let error as CollectiveError: (error.code.rawValue, error.message)
        case is CancellationError: ("cancelled", "The operation was cancelled.")
        default: ("invalid", "\(error)")
        }
    }

    /// The result of every operation in a forked process. Making it needs no lock, which a vanished thread might hold.
    static var forked: lockstep_result {
        func text(_ text: StaticString) -> UnsafePointer<CChar> {
            UnsafeRawPointer(text.utf8Start).assumingMemoryBound(to: CChar.self)
        }
        var result = lockstep_result()
        result.error_code = text("forked")
        result.error_message = text(
            "This process is a fork of a process that has used Lockstep, whose threads it lacks. Fork before the first use, or start the process anew, as the method \"spawn\" of Python's multiprocessing does."
        )
        return result
    }
}

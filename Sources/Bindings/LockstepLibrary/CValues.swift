import CLockstepLibrary
import Glibc
import Lockstep
import LockstepCollectives
import LockstepPipelines

// The conversions between C and Swift. The other files of this module only pass pointers on to these.

/// A mistake of the library's caller.
struct Misuse: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// The lengths that an array or a piece may have. A greater length is a mistake, such as a negative number or a pointer.
private let plausibleLengths = 0..<1 << 40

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
        guard count == 0 || start != nil, plausibleLengths.contains(count) else {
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

/// A `lockstep_frame`, with the bytes that follow it.
struct Frame {
    let head: lockstep_frame
    let key: [UInt8]
    let state: [UInt8]

    func append(to bytes: inout [UInt8]) {
        withUnsafeBytes(of: head) { bytes += $0 }
        bytes += key
        bytes += state
    }
}

extension Frame {
    init(kind: lockstep_verdict, version: UInt64 = 0, key: [UInt8] = [], state: [UInt8] = []) {
        let head = lockstep_frame(
            version: version, ticket: 0, kind: kind.rawValue, turn_milliseconds: 0, key_size: UInt32(key.count),
            state_size: UInt32(state.count))
        self.init(head: head, key: key, state: state)
    }
}

extension [Frame] {
    init(_ frames: lockstep_bytes) throws {
        var rest = try [UInt8](frames)[...]
        func take(_ count: Int) throws -> ArraySlice<UInt8> {
            guard count <= rest.count else { throw Misuse("The last frame is cut short. Pass the size of all frames.") }
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count)
        }
        self = []
        while !rest.isEmpty {
            let head = try take(MemoryLayout<lockstep_frame>.size).withUnsafeBytes {
                $0.loadUnaligned(as: lockstep_frame.self)
            }
            append(
                Frame(
                    head: head, key: [UInt8](try take(Int(head.key_size))),
                    state: [UInt8](try take(Int(head.state_size)))))
        }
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
        // About 30 years stand for any longer time, so that a deadline in nanoseconds cannot overflow.
        let secondsMax = 1e9
        self = .nanoseconds(Int64(min(seconds, secondsMax) * 1e9))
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

extension Graph {
    init(_ graph: UnsafePointer<lockstep_graph>?) throws {
        let graph = try required(graph)
        let stages = try [lockstep_stage](graph.stages, count: graph.stage_count).map { stage in
            guard stage.workers_min <= stage.workers_max else {
                throw Misuse(
                    "A stage has \(stage.workers_min) to \(stage.workers_max) workers. Put the lower bound first.")
            }
            var options = StageOptions(batch: stage.batch, workers: stage.workers_min...stage.workers_max)
            options.standby = stage.standby
            options.concurrency = stage.concurrency
            options.attempts = stage.attempts
            options.targetWait = Duration(timeout: stage.target_wait) ?? options.targetWait
            options.shrinkAfter = Duration(timeout: stage.shrink_after) ?? options.shrinkAfter
            options.timeout = Duration(timeout: stage.timeout) ?? options.timeout
            return Stage(
                name: try String(text: stage.name), inputs: try [Int](stage.inputs, count: stage.input_count),
                options: options)
        }
        try self.init(
            name: String(text: graph.name), version: String(text: graph.version),
            encoding: String(text: graph.encoding), argumentCount: graph.argument_count,
            stages: stages)
        signature = try String(text: graph.signature)
        releaseTime = graph.release_time
    }
}

extension Demand {
    init(_ demand: UnsafePointer<lockstep_demand>?) throws {
        let demand = try required(demand)
        try self.init(
            pipeline: String(text: demand.pipeline), encoding: String(text: demand.encoding),
            signature: String(text: demand.signature), wantsPlainResults: demand.wants_plain_results != 0)
    }
}

extension [Value] {
    /// Copies the caller's pieces. A mistake gives one failure.
    init(pieces start: UnsafePointer<lockstep_piece>?, count: Int) {
        // The failure below stands for the error, which can only be a wrong address or length.
        guard let pieces = try? [lockstep_piece](start, count: count),
            pieces.allSatisfy({ plausibleLengths.contains($0.size) && ($0.size == 0 || $0.data != nil) })
        else {
            self = [.failure(PipelineError(.invalid, "A piece is NULL, or too long. Pass its address and its length."))]
            return
        }
        self = []
        var rest = pieces[...]
        while let first = rest.first {
            let further = rest.dropFirst().prefix { $0.kind == LOCKSTEP_MORE.rawValue }.count
            let parts = rest.prefix(1 + further).map { UnsafeRawBufferPointer(start: $0.data, count: $0.size) }
            rest = rest.dropFirst(1 + further)
            switch UInt32(truncatingIfNeeded: first.kind) {
            case LOCKSTEP_FAILURE.rawValue:
                append(.failure(PipelineError(.stageFailed, String(decoding: parts[0], as: UTF8.self))))
            case LOCKSTEP_BAD_INPUT.rawValue:
                append(.failure(PipelineError(.badInput, String(decoding: parts[0], as: UTF8.self))))
            default: append(Value(copying: parts))
            }
        }
    }
}

/// The memory that a `lockstep_items` points to.
///
/// `@unchecked Sendable`: that memory is written only by the initializer.
final class CItems: @unchecked Sendable {
    private(set) var fields = lockstep_items()
    private var allocations: [UnsafeMutableRawPointer] = []

    /// - Throws: An error if a buffer cannot be mapped, and `mustBeValues` is true.
    init(_ answers: [Item], mustBeValues: Bool) throws {
        let items = UnsafeMutableBufferPointer<lockstep_item>.allocate(capacity: max(1, answers.count))
        allocations.append(UnsafeMutableRawPointer(items.baseAddress!))
        for (index, answer) in answers.enumerated() {
            do {
                items[index] = try item(answer.value)
            } catch  where mustBeValues {
                for item in items[..<index] { Handles.remove(item.memory)?.free() }
                throw error
            } catch {
                let (code, message) = CResult.describe(error)
                items[index] = item(Array(message.utf8))
                items[index].error_code = text(code)
            }
            items[index].request = answer.request
            items[index].kind = answer.kind.rawValue
        }
        fields.items = UnsafePointer(items.baseAddress)
        fields.count = answers.count
    }

    init(_ error: any Error) {
        let (code, message) = CResult.describe(error)
        fields.error_code = text(code)
        fields.error_message = text(message)
    }

    deinit { for allocation in allocations { allocation.deallocate() } }

    private func item(_ value: Value) throws -> lockstep_item {
        switch value {
        case .bytes(let bytes): return item(bytes)
        case .buffer(let buffer):
            let mapping = try SharedBuffer.Mapping(buffer)
            return lockstep_item(
                request: 0, error_code: nil, data: mapping.memory.baseAddress, size: buffer.count,
                memory: Handles.keep(mapping), kind: 0)
        case .failure(let error): throw error
        case .kept, .lost: throw PipelineError.misplaced
        }
    }

    private func item(_ bytes: [UInt8]) -> lockstep_item {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: max(1, bytes.count), alignment: 16)
        memory.copyMemory(from: bytes, byteCount: bytes.count)
        allocations.append(memory)
        return lockstep_item(request: 0, error_code: nil, data: memory, size: bytes.count, memory: 0, kind: 0)
    }

    private func text(_ text: String) -> UnsafePointer<CChar> {
        item(text.utf8 + [0]).data.assumingMemoryBound(to: CChar.self)
    }
}

/// The end of an operation, with the memory that its `lockstep_result` points to.
///
/// `@unchecked Sendable`: that memory is written only here.
final class CResult: @unchecked Sendable {
    let outcome: Outcome
    private(set) var fields = lockstep_result()

    init(_ outcome: Outcome) {
        var value = outcome.value
        var outcome = outcome
        outcome.value = []
        self.outcome = outcome
        if let error = outcome.error {
            let (code, message) = Self.describe(error)
            fields.error_code = UnsafePointer(strdup(code))
            fields.error_message = UnsafePointer(strdup(message))
            if let (type, bytes) = (error as? LockstepError)?.encodedError {
                fields.error_type = UnsafePointer(strdup(type))
                value = bytes
            } else if let call = (error as? LockstepError)?.callID {
                // The ID of a call is plain data, so encoding it cannot fail.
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
        fields.cursor = outcome.cursor
    }

    deinit {
        for text in [fields.error_code, fields.error_message, fields.error_type] {
            free(UnsafeMutablePointer(mutating: text))
        }
        fields.value.data?.deallocate()
    }

    static func describe(_ error: any Error) -> (code: String, message: String) {
        switch error {
        case let error as LockstepError: (error.code.description, error.message)
        case let error as CollectiveError: (error.code.rawValue, error.message)
        case let error as PipelineError: (error.code.rawValue, error.message)
        case is InheritedHandle: (String(cString: forked.error_code), String(cString: forked.error_message))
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
            "This process is a fork, and lacks the threads of its parent's clients and members. In Python, connect again after the fork. In C, fork before the first use of the library."
        )
        return result
    }
}

import CLockstepLibrary
import Glibc
import Lockstep
import Synchronization

/// The use of a handle that the parent of this process has got from another copy of the library.
struct InheritedHandle: Error {}

/// The operations that callers have handles of. A handle is a number, so a stale one gives an error instead of a crash.
enum Handles {
    private static let operations = Mutex<[UInt64: Operation]>([:])
    /// The handles begin with the number of the process, because a fork may load a fresh copy of the library.
    private static let first = UInt64(getpid()) << serialBits
    /// The bits that count the handles. A process number takes at most 22 bits.
    private static let serialBits: UInt64 = 42
    private static let last = Atomic<UInt64>(first)
    private static let isForked = Atomic(false)
    private static let watchesForks = pthread_atfork(nil, nil) { Handles.isForked.store(true, ordering: .relaxed) } == 0

    /// True in the child of a process that has used the library. Another thread may have held any lock at the fork.
    static var areLost: Bool { watchesForks && isForked.load(ordering: .relaxed) }

    /// Returns true for a handle that another process has got.
    static func isInherited(_ handle: UInt64) -> Bool {
        areLost || handle >> serialBits != 0 && handle >> serialBits != first >> serialBits
    }

    /// Begins an operation.
    ///
    /// - Parameter prepare: Copies the caller's arguments, and returns the work. Its error becomes that of the operation.
    static func begin(_ traits: Operation.Traits = .init(isBrief: true), _ prepare: () throws -> Operation.Body)
        -> UInt64
    {
        guard !areLost else { return .max }
        let handle = last.add(1, ordering: .relaxed).newValue
        let body: Operation.Body
        do { body = try prepare() } catch { body = { throw error } }
        let operation = Operation(handle, traits, body)
        operations.withLock { $0[handle] = operation }
        return handle
    }

    /// Returns a handle that keeps some memory.
    static func keep(_ memory: any Sendable) -> UInt64 {
        let operation = Operation(last.add(1, ordering: .relaxed).newValue, endedWith: Outcome(memory: memory))
        operations.withLock { $0[operation.handle] = operation }
        return operation.handle
    }

    static subscript(handle: UInt64) -> Operation? { areLost ? nil : operations.withLock { $0[handle] } }

    static func remove(_ handle: UInt64) -> Operation? {
        areLost ? nil : operations.withLock { $0.removeValue(forKey: handle) }
    }

    /// Returns the thing that an operation has opened.
    static func opened<Thing>(_ handle: UInt64, as kind: String) throws -> Thing {
        guard let thing = Self[handle]?.result?.outcome.opened as? Thing else {
            if isInherited(handle) { throw InheritedHandle() }
            throw Misuse(
                "The handle \(handle) is not an open \(kind): it is closed, or it is of another kind. Open one, and wait for that."
            )
        }
        return thing
    }
}

// The functions of `lockstep.h`, which documents them.

/// The result for a handle that no operation has.
private let unknown = CResult(
    Outcome(error: Misuse("The handle has been freed, or is not a handle. Free each handle after its last use.")))

@_cdecl("lockstep_wait")
package func waitForOperation(_ handle: UInt64, _ timeout: Double, _ fields: UnsafeMutablePointer<lockstep_result>?)
    -> Int32
{
    guard let operation = Handles[handle] else {
        fields?.pointee = Handles.isInherited(handle) ? CResult.forked : unknown.fields
        return 1
    }
    guard let result = operation.wait(upTo: Duration(timeout: timeout)) else { return 0 }
    fields?.pointee = result.fields
    return 1
}

@_cdecl("lockstep_cancel")
package func cancelOperation(_ handle: UInt64) { Handles[handle]?.cancel() }

@_cdecl("lockstep_free")
package func freeOperation(_ handle: UInt64) { Handles.remove(handle)?.free() }

@_cdecl("lockstep_close")
package func closeResource(_ handle: UInt64) -> UInt64 {
    Handles.begin {
        let resource: any Resource = try Handles.opened(handle, as: "resource")
        // A task of its own, because closing must go on if this operation is freed.
        let closing = Task.detached { try await resource.close() }
        return {
            try await closing.value
            return Outcome()
        }
    }
}

@_cdecl("lockstep_queue")
package func openQueue() -> UInt64 {
    Handles.begin {
        let queue = try CompletionQueue()
        return { Outcome(opened: queue, number: UInt64(queue.descriptor)) }
    }
}

@_cdecl("lockstep_notify")
package func notifyQueue(_ handle: UInt64, _ queue: UInt64) {
    // A queue that is not open has no reader to tell. The operation keeps its result for `lockstep_wait`.
    guard !Handles.areLost, let queue: CompletionQueue = try? Handles.opened(queue, as: "queue") else { return }
    if Handles[handle]?.notify(queue) == nil { queue.put(.ended(handle)) }
}

@_cdecl("lockstep_take")
package func takeFromQueue(_ queue: UInt64) -> UInt64 {
    (Handles[queue]?.result?.outcome.opened as? CompletionQueue)?.take() ?? 0
}

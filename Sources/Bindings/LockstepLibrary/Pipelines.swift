import CLockstepLibrary
import Glibc
import Lockstep
import LockstepPipelines
import Synchronization

/// A caller or a worker, with the items that it has returned last.
private final class Collector: Resource {
    enum Source {
        case caller(Caller)
        case worker(Worker)
    }

    let source: Source
    private let last = Mutex<CItems?>(nil)

    init(_ source: Source) { self.source = source }

    /// Returns nil for a wrong handle. The functions without a result then do nothing, and `lockstep_collect` reports the mistake.
    static subscript(handle: UInt64) -> Collector? { Handles[handle]?.result?.outcome.opened as? Collector }

    func collect(until deadline: Int64) -> lockstep_items {
        let items: CItems
        do { items = try next(until: deadline) } catch { items = CItems(error) }
        last.withLock { $0 = items }
        return items.fields
    }

    private func next(until deadline: Int64) throws -> CItems {
        switch source {
        case .caller(let caller): return try CItems(caller.answers(until: deadline) ?? [], mustBeValues: false)
        case .worker(let worker):
            let inputs = try worker.items(until: deadline) ?? []
            do {
                return try CItems(inputs, mustBeValues: true)
            } catch {
                worker.fail(inputs[0].request, CResult.describe(error).message)
                return try CItems([], mustBeValues: true)
            }
        }
    }

    func close() {
        switch source {
        case .caller(let caller): caller.close()
        case .worker(let worker): worker.close()
        }
    }
}

extension Launcher: Resource {}

private func client(_ handle: UInt64) throws -> Client {
    (try Handles.opened(handle, as: "client") as ClientProcess).client
}

@_cdecl("lockstep_caller")
package func openCaller(_ handle: UInt64, _ given: UnsafePointer<lockstep_demand>?)
    -> UInt64
{
    Handles.begin {
        let caller = try Caller(Demand(given), client(handle))
        return { Outcome(opened: Collector(.caller(caller)), number: UInt64(caller.descriptor)) }
    }
}

@_cdecl("lockstep_submit")
package func submitRequest(
    _ handle: UInt64, _ request: UInt64, _ pieces: UnsafePointer<lockstep_piece>?, _ count: Int, _ timeout: Double
) {
    guard case .caller(let caller) = Collector[handle]?.source else { return }
    caller.submit(request, [Value](pieces: pieces, count: count), timeout: Duration(timeout: timeout))
}

@_cdecl("lockstep_withdraw")
package func withdrawRequest(_ handle: UInt64, _ request: UInt64) {
    if case .caller(let caller) = Collector[handle]?.source { caller.cancel(request) }
}

@_cdecl("lockstep_consume")
package func consumePiece(_ handle: UInt64, _ request: UInt64) {
    if case .caller(let caller) = Collector[handle]?.source { caller.consume(request) }
}

@_cdecl("lockstep_worker")
package func openWorker(
    _ handle: UInt64, _ graph: UnsafePointer<lockstep_graph>?, _ stage: Int, _ launcher: UInt64,
    _ host: UnsafePointer<CChar>?
) -> UInt64 {
    Handles.begin(.init()) {
        let client = try client(handle)
        let graph = try Graph(graph)
        let address = try host.map { NodeAddress(try String(text: $0), port: 0) }
        let launched = launcher == 0 ? nil : Launched(by: launcher, process: getpid())
        return {
            let worker = try await Worker(of: graph, stage: stage, client, launched: launched, listeningAt: address)
            return Outcome(opened: Collector(.worker(worker)), number: UInt64(worker.descriptor))
        }
    }
}

/// The outcome for a handle that no caller or worker has.
private let notOpen = CItems(Misuse("The handle is not an open caller or worker. Open one, and wait for that."))

@_cdecl("lockstep_collect")
package func collectItems(_ handle: UInt64, _ timeout: Double, _ items: UnsafeMutablePointer<lockstep_items>?) {
    guard !Handles.areLost else {
        let forked = CResult.forked
        items?.pointee = lockstep_items(
            items: nil, count: 0, error_code: forked.error_code, error_message: forked.error_message)
        return
    }
    items?.pointee = Collector[handle]?.collect(until: Duration(timeout: timeout)?.deadline ?? .max) ?? notOpen.fields
}

private func worker(_ handle: UInt64) -> Worker? {
    if case .worker(let worker) = Collector[handle]?.source { worker } else { nil }
}

@_cdecl("lockstep_reply")
package func replyToBatch(_ handle: UInt64, _ ticket: UInt64, _ pieces: UnsafePointer<lockstep_piece>?, _ count: Int) {
    worker(handle)?.finish(ticket, with: [Value](pieces: pieces, count: count))
}

@_cdecl("lockstep_fail")
package func failBatch(_ handle: UInt64, _ ticket: UInt64, _ reason: UnsafePointer<CChar>?) {
    worker(handle)?.fail(ticket, reason.map { String(cString: $0) } ?? "")
}

@_cdecl("lockstep_yield")
package func yieldValues(
    _ handle: UInt64, _ ticket: UInt64, _ pieces: UnsafePointer<lockstep_piece>?, _ count: Int, _ isLast: Int32
) {
    let values = [Value](pieces: pieces, count: count)
    for (index, value) in values.enumerated() {
        worker(handle)?.yield(value, for: ticket, isLast: isLast != 0 && index == values.count - 1)
    }
}

@_cdecl("lockstep_ask")
package func askForBatch(_ handle: UInt64) { worker(handle)?.ask() }

@_cdecl("lockstep_drain")
package func drainWorker(_ handle: UInt64) { worker(handle)?.leave() }

@_cdecl("lockstep_launcher")
package func openLauncher(
    _ handle: UInt64, _ graph: UnsafePointer<lockstep_graph>?, _ stages: UnsafePointer<Int>?, _ count: Int, _ id: UInt64
) -> UInt64 {
    Handles.begin {
        let launcher = try Launcher(of: Graph(graph), stages: [Int](stages, count: count), id: id, client(handle))
        return { Outcome(opened: launcher) }
    }
}

@_cdecl("lockstep_orders")
package func awaitOrders(_ handle: UInt64) -> UInt64 {
    Handles.begin {
        let launcher: Launcher = try Handles.opened(handle, as: "launcher")
        return { Outcome(value: try WireWriter.bytes(of: await launcher.nextOrders())) }
    }
}

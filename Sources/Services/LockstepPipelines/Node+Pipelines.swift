@_spi(Services) import Lockstep
import Logging
import Synchronization

/// A member's part in the pipelines of its cluster.
package struct PipelineService: Sendable {
    /// The group that chooses the dispatcher.
    package static var group: GroupID { PipelineBoard.group }

    fileprivate init(on node: Node) async throws {
        var options = GroupOptions()
        // Any program may host the board, and a report adds nothing to the state.
        options.assumesEqualBuilds = true
        options.allowedAtMemoryLimit = ["report"]
        let board = try await node.host(Self.group, options: options) { PipelineBoard(actorSystem: $0) }
        let first = node.membership
        let thread = Mutex<LinkThread?>(try DispatcherLoop.start(on: node, board))
        // Each incarnation has its own membership and port. The views cannot tell the moment: a node that rejoins sees its new view
        // while it still has the port of its former incarnation.
        let keeper = Task { [weak first] in
            defer { thread.withLock { $0 = nil } }
            weak var served = first
            var hasWarned = false
            // The sleep throws only when the task is cancelled.
            while (try? await Task.sleep(for: .milliseconds(250))) != nil {
                guard case let present = node.membership, present !== served else { continue }
                do {
                    try thread.withLock { thread in
                        thread = nil
                        thread = try DispatcherLoop.start(on: node, board)
                    }
                    served = present
                    hasWarned = false
                } catch {
                    if !hasWarned {
                        node.logger.warning(
                            "This member cannot route the requests of pipelines, and keeps trying: \(error)")
                    }
                    hasWarned = true
                }
            }
        }
        Task {
            for await _ in node.views {}
            keeper.cancel()
        }
    }
}

extension Node {
    /// Lets this member route the requests of pipelines. The oldest member that has called this method does so for the whole cluster,
    /// and the others take over when it is gone. The members of `lockstep store` and `lockstep serve` call it.
    ///
    /// A member needs none of the code of the stages. Nothing happens the second time.
    public func hostPipelines() async throws { _ = try await nodeLocal { try await PipelineService(on: $0) } }
}

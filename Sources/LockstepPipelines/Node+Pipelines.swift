import Lockstep
import Synchronization

/// A member's part in the pipelines of its cluster.
package struct PipelineService: Sendable {
    /// The group that chooses the dispatcher.
    package static var group: GroupID { PipelineBoard.group }

    fileprivate init(on node: Node) async throws {
        var options = GroupOptions()
        // Any program may host the board, and a report adds nothing to the state.
        (options.build, options.allowedAtMemoryLimit) = (0, ["report"])
        let board = try await node.host(Self.group, options: options) { PipelineBoard(actorSystem: $0) }
        let thread = Mutex<LinkThread?>(try DispatcherLoop.start(on: node, board))
        Task { [first = node.membership.view.me.incarnation] in
            var incarnation = first
            for await view in node.views where exchange(&incarnation, with: view.me.incarnation) != incarnation {
                thread.withLock { $0 = nil }
                thread.withLock { $0 = try? DispatcherLoop.start(on: node, board) }
            }
            thread.withLock { $0 = nil }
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

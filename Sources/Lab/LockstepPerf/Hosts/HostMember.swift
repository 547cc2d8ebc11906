import Lockstep
import LockstepConsole
import LockstepProcessCluster
import Logging

/// A member of a measurement that was started by hand.
struct HostMember {
    /// The node's configuration, except for the size of its region.
    let configuration: NodeConfiguration

    /// Joins the other members and measures with them. Returns the results of all in rank order, on the first member
    /// only.
    ///
    /// - Parameter plan: A description of the measurement, identical on all members.
    func measure<Result: Codable & Sendable>(
        _ plan: [String], regionBytes: Int,
        _ body: @escaping @Sendable (Node) async throws -> Result
    ) async throws -> PerfFindings<Result>? {
        let progress = ProgressLine()
        defer { progress.clear() }
        progress.show("Waiting for the others")
        let node = try await join(regionBytes: regionBytes)
        progress.show("Measuring")
        let found: PerfFindings<Result>
        do {
            // A part that lacks a member never ends, so it is abandoned and the process ends.
            found = try await firstToEnd([
                { try await measure(plan.joined(separator: " "), with: node, body) },
                { throw try await LostMember.first(of: node, failureTimeout: configuration.failureTimeout) },
            ])
        } catch let error as PerfDisagreement {
            await node.leave()
            throw error
        }
        await node.leave()
        guard found.names.first == configuration.name else {
            progress.clear()
            Terminal.writeLine("\(configuration.name) has done its part: \(found.names[0]) prints the report.")
            return nil
        }
        return found
    }

    private func measure<Result: Codable & Sendable>(
        _ plan: String, with node: Node, _ body: @Sendable (Node) async throws -> Result
    ) async throws -> PerfFindings<Result> {
        let gathering = try await PerfGathering.agree(on: plan, of: node, members: configuration.expecting)
        return try await gathering.exchange(body(node))
    }

    private func join(regionBytes: Int) async throws -> Node {
        var configuration = configuration
        configuration.regionBytes = regionBytes
        var logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .warning
        return try await Node.join(configuration, logger: logger)
    }
}

/// Returns the value, or throws the error, of the first body to end. The others are cancelled and not awaited.
private func firstToEnd<Value: Sendable>(_ bodies: [@Sendable () async throws -> Value]) async throws -> Value {
    let (stream, ends) = AsyncThrowingStream.makeStream(of: Value.self)
    let tasks = bodies.map { body in
        Task {
            do { ends.yield(try await body()) } catch { ends.finish(throwing: error) }
        }
    }
    defer { for task in tasks { task.cancel() } }
    for try await value in stream { return value }
    throw CancellationError()
}

/// Detects the loss of a member, without which nothing can be measured.
enum LostMember {
    private static let outOfTouchMin = Duration.seconds(5)

    /// Waits until a member is lost, and returns the failure that describes the loss.
    static func first(of node: Node, failureTimeout: Duration) async throws -> ProgramFailure {
        let watch = Task {
            for await view in node.membership.views {
                guard let change = view.change, let lost = (change.failed + change.silent + change.slow).first else {
                    continue
                }
                return ProgramFailure(
                    "The member \(lost.name) is lost. See what it has said, and start all members again.")
            }
            return ProgramFailure("This member is no longer in the cluster. Start all members again.")
        }
        // If half of the members are lost, no new view reports the loss.
        let alarm = Task {
            while node.timeSinceLeaseExpired < max(outOfTouchMin, failureTimeout * 5) {
                try await Task.sleep(for: .milliseconds(200))
            }
            return ProgramFailure(
                "The other members are not heard any more. See what they have said, and start all again.")
        }
        return try await firstToEnd([{ await watch.value }, { try await alarm.value }])
    }
}

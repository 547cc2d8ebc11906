import ArgumentParser
import Foundation
import Lockstep
import LockstepConsole
import LockstepWorkflows

/// The commands for the workflows of a running cluster.
struct WorkflowsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "workflows", abstract: "List, cancel, resume or remove the workflows of a running cluster.",
        discussion: "These commands connect as a client, with the settings that 'lockstep help shards' lists.",
        subcommands: [
            WorkflowsListCommand.self, WorkflowsCancelCommand.self, WorkflowsResumeCommand.self,
            WorkflowsRemoveCommand.self,
        ])
}

/// The options that name some workflows and their cluster.
struct WorkflowOptions: ParsableArguments {
    @Argument(help: "The name under which the workflows are hosted.")
    var name: String

    @Option(help: .cluster)
    var cluster: String?

    /// Runs `body` with the workflows, and reports its error as the failure of the command.
    func withWorkflows(_ body: (Workflows<Never, Never>) async throws -> Void) async throws {
        var client: Client?
        do {
            let connected = try await Client.connect(.ofCommand("client", cluster: cluster))
            client = connected
            try await body(connected.workflows(Workflow(GroupID(name))))
            await connected.close()
        } catch let error as LockstepError {
            await client?.close()
            throw ProgramFailure(
                error.code == .schemaMismatch
                    ? "\"\(name)\" is not the name of workflows. \(error.message)" : error.message)
        }
    }
}

extension WorkflowStatus.Phase: ExpressibleByArgument {
    /// Reads the name of a phase.
    public init?(argument: String) {
        guard let phase = Self.allCases.first(where: { "\($0)" == argument }) else { return nil }
        self = phase
    }
}

/// `lockstep workflows list`: lists workflows with their states.
struct WorkflowsListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the running, paused and failed workflows, with the step and the problem of each.")

    @OptionGroup var options: WorkflowOptions

    @Option(help: "The phase to list. The option may be repeated.")
    var phase: [WorkflowStatus.Phase] = [.running, .paused, .failed]

    @Option(help: "The most workflows of each phase, 1 to 10000.")
    var limit = 100

    func run() async throws {
        try await options.withWorkflows { workflows in
            for phase in phase {
                let page = try await workflows.list(phase, limit: limit)
                Terminal.writeLine("\(phase): \(page.next == nil ? "" : "more than ")\(page.ids.count.grouped)")
                for id in page.ids.sorted() {
                    do {
                        Terminal.writeLine(Self.line(of: id, try await workflows[id].status))
                    } catch let error as LockstepError where error.code == .noSuchActor {
                        Terminal.writeLine("  \(id): removed meanwhile")
                    }
                }
            }
        }
    }

    private static func line(of id: String, _ status: WorkflowStatus) -> String {
        let steps = "\(status.stepCount.grouped) \(status.stepCount == 1 ? "step" : "steps") done"
        let facts = ["started \(status.start.ISO8601Format())", steps, status.step.map { "waits for \($0)" }]
            .compactMap(\.self)
        return "  \(id): \(facts.joined(separator: ", "))" + (status.problem.map { "\n    \($0)" } ?? "")
    }
}

/// `lockstep workflows cancel`: lets a workflow undo its steps.
struct WorkflowsCancelCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel", abstract: "Let a workflow fail, and undo its steps.",
        discussion: "A paused workflow does so when it is resumed.")

    @OptionGroup var options: WorkflowOptions

    @Argument(help: "The ID of the workflow.")
    var id: String

    func run() async throws {
        try await options.withWorkflows { workflows in
            try await workflows[id].cancel()
            switch try await workflows[id].status.phase {
            case .running, .failed:
                Terminal.writeLine("The workflow \"\(id)\" undoes its steps, unless it has no further step.")
            case .paused:
                Terminal.writeLine(
                    "The workflow \"\(id)\" is paused. It undoes its steps when a release can resume it.")
            case .succeeded:
                throw LockstepError(.invalid, "The workflow \"\(id)\" has succeeded, so it cannot be cancelled.")
            }
        }
    }
}

/// `lockstep workflows resume`: lets paused workflows continue.
struct WorkflowsResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Let paused workflows continue.",
        discussion:
            "A workflow pauses again if the release of the member that runs it still disagrees with its journal.")

    @OptionGroup var options: WorkflowOptions

    @Argument(help: "The ID of the workflow.")
    var id: String?

    @Flag(help: "Resume all paused workflows.")
    var all = false

    func validate() throws {
        guard all == (id == nil) else { throw ValidationError("Give either the ID of a workflow or --all.") }
    }

    func run() async throws {
        try await options.withWorkflows { workflows in
            var count = 0
            var cursor: PageCursor?
            repeat {
                let page =
                    if let id { (ids: [id], next: PageCursor?.none) } else {
                        try await workflows.list(.paused, after: cursor)
                    }
                for id in page.ids where try await workflows[id].status.phase == .paused {
                    try await workflows[id].resume()
                    count += 1
                }
                cursor = page.next
            } while cursor != nil
            Terminal.writeLine("Resumed \(count.grouped) paused \(count == 1 ? "workflow" : "workflows").")
        }
    }
}

/// `lockstep workflows remove`: forgets a workflow.
struct WorkflowsRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Forget a workflow, without undoing its steps.")

    @OptionGroup var options: WorkflowOptions

    @Argument(help: "The ID of the workflow.")
    var id: String

    @Flag(help: "Confirm that a workflow that has not ended stops with its steps half done.")
    var force = false

    func run() async throws {
        try await options.withWorkflows { workflows in
            let phase = try await workflows[id].status.phase
            guard force || phase == .succeeded || phase == .failed else {
                throw LockstepError(
                    .invalid,
                    "The workflow \"\(id)\" is \(phase), and its steps would not be undone. Let it end first, or add --force."
                )
            }
            try await workflows[id].remove()
            Terminal.writeLine("The workflow \"\(id)\" is removed.")
        }
    }
}

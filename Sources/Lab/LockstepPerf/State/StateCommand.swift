import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures a large state in a `Dictionary` and in a `ReplicatedMap`.
struct StateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "state",
        abstract: "Measure a durable bank with millions of accounts, in a Dictionary and in a ReplicatedMap.",
        discussion: """
            Starts three members on one disk, and opens the accounts. One member makes 1,000 transfers a second while all \
            audit, take a snapshot and hash their state, and while a member with an empty directory replaces another. Then \
            a hundredth of the accounts change, all members take a snapshot, and all are killed and started again.

            With five million accounts this takes some minutes, and about 12 GiB of memory. The exit code is 0 if all \
            members come back with the same state, whatever the figures are.
            """)

    @Option(help: "The number of accounts, 1000 to 50000000.")
    var accounts = 5_000_000

    @Option(help: "A directory on the disk to measure. Without it, $TMPDIR or /var/tmp.")
    var directory: String?

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(accounts, in: 1000...50_000_000, named: "--accounts") }

    func run() throws {
        Interruption.watch()
        let comparison = StateComparison(
            accounts: accounts, dictionary: try measure(.dictionary), map: try measure(.map))
        try output.write(comparison.report)
    }

    private func measure(_ collection: BankCollection) throws -> StateMeasurement.Figures {
        let progress = ProgressLine()
        defer { progress.clear() }
        progress.show("Measuring the \(collection)")
        return try StateMeasurement(collection, self).run()
    }
}

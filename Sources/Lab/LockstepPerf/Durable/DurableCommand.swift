import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures a durable group beside its disk and a group in memory.
struct DurableCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "durable",
        abstract: "Measure a durable group beside its disk and a group in memory.",
        discussion: """
            Starts three members on one disk, which make updates of 100 bytes: pipelined, in turn with a group in memory, \
            and one at a time, in turn with synced writes of three processes. Then a member is killed, misses updates and \
            comes back, and snapshots of a large state are taken under load.

            'Benchmarks/run durable' adds etcd and ZooKeeper.

            The exit code is 0 if the member that came back has every answered update, even if goals are missed.
            """
    )

    @Option(help: "How long each round of each part takes, in seconds.")
    var seconds = 1.0

    @Option(help: "A directory on the disk to measure. Without it, $TMPDIR or /var/tmp.")
    var directory: String?

    @Option(help: "How many updates a member misses, 1 to 300000.")
    var missed = 100_000

    @Option(help: "The size of the largest property during snapshots, 1 to 1024 MiB.")
    var megabytes = 64

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(seconds: seconds)
        // More would make a snapshot due, and leave fewer to replay.
        try ValidationError.check(missed, in: 1...300_000, named: "--missed")
        try ValidationError.check(megabytes, in: 1...1024, named: "--megabytes")
    }

    func run() throws {
        Interruption.watch()
        try output.write(DurableMeasurement(self).run())
    }
}

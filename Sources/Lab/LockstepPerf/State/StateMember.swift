import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster
import Logging

/// A part of `lockstep-perf state` that the parent asks of a member.
enum StateStep: String {
    case fill, takeSnapshot, hashState, changeHundredth, readMemory, beginTransfers, endTransfers
}

/// One member of a measurement, started by `lockstep-perf state`.
struct StateMember: AsyncParsableCommand {
    static let name = "state-member"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Be a member of a measurement. Started by 'lockstep-perf state'.",
        shouldDisplay: false)

    @OptionGroup var member: MemberOptions
    @Option var folder: String
    @Option var accounts: Int
    @Option var collection: BankCollection

    func run() async throws {
        let signals = ProgramSignals.sequence(SIGUSR1)
        let node = try await member.join(regionBytes: 1 << 30, dataDirectory: "\(folder)/\(member.name)")
        let bank = try await node.host("bank", options: GroupOptions(durability: .everyMember)) {
            Bank(collection, actorSystem: $0)
        }.within(StateMeasurement.timeout)
        try SteppedMembers.say(["accounts": UInt64(try await bank.count())])
        var transfers: Task<UInt64, any Error>?
        for await _ in signals {
            var figures: SteppedMembers.Figures = [:]
            switch try SteppedMembers.step(in: folder) as StateStep {
            case .fill: try await fill(bank)
            case .takeSnapshot: try await bank.group.takeSnapshot()
            case .hashState: figures["hash"] = try await bank.group.status(hashingState: true).stateHash
            case .changeHundredth: try await changeHundredth(bank)
            case .readMemory:
                figures = ["resident": ProcessMemory.now.residentBytes, "peak": ProcessMemory.now.peakBytes]
            case .beginTransfers: transfers = Task { try await transfer(in: bank) }
            case .endTransfers:
                transfers?.cancel()
                figures["longest"] = try await transfers?.value
            }
            try SteppedMembers.say(figures)
        }
    }

    private func fill(_ bank: Bank.Handle) async throws {
        var last: Call<Void>?
        for start in stride(from: 0, to: accounts, by: 1000) {
            let numbers = start..<min(start + 1000, accounts)
            last = try await bank.pipeline.open(numbers.map(Account.init), keys: numbers.map(Account.key))
        }
        try await last?.value
    }

    private func changeHundredth(_ bank: Bank.Handle) async throws {
        var last: Call<Void>?
        for payer in stride(from: 0, to: accounts - 1, by: 200) {
            last = try await bank.pipeline.transfer(1, from: Account.key(payer), to: Account.key(payer + 1))
        }
        try await last?.value
    }

    /// Makes a transfer each millisecond until the task is cancelled, and returns the longest time of a call. A late call does not
    /// hold back the next ones.
    private func transfer(in bank: Bank.Handle) async throws -> UInt64 {
        var calls = [Task<UInt64, any Error>]()
        var next = ContinuousClock.now
        repeat {
            let start = Stopwatch()
            let keys = (0..<2).map { _ in Account.key(.random(in: 0..<accounts)) }
            calls.append(
                Task {
                    try await bank.transfer(1, from: keys[0], to: keys[1])
                    return start.nanoseconds
                })
            next += .milliseconds(1)
        } while (try? await Task.sleep(until: next)) != nil
        var longest: UInt64 = 0
        for call in calls { longest = max(longest, try await call.value) }
        return longest
    }
}

import Glibc
import LockstepMonitoring
import LockstepSettings
import LockstepShards
import Logging

/// A member of the cluster, or one of its clients.
@main
struct Program {
    static let numbers = 0..<1000

    static func main() async throws {
        let arguments = Array(CommandLine.arguments.dropFirst())
        let number = arguments.last.flatMap(UInt16.init).map(Int.init)
        do {
            switch (arguments.first, number) {
            case ("member", let port) where arguments.count > 1: try await serve(local(arguments[1], withPageAt: port))
            case ("member", _): try await serve(NodeSettings().configuration())
            case ("open", _): try await open(connect())
            case ("transfer", let seconds?): try await transfer(for: seconds, in: connect())
            case ("enrol", _): try await enrol(in: connect())
            case ("audit", _): try await audit(connect())
            default:
                print("Usage: Accounts member [NAME [PORT]] | open | transfer SECONDS | enrol | audit")
                exit(64)
            }
        } catch let error as LockstepError {
            print(error)
            exit(error.exitCode)
        }
    }

    /// Returns the configuration of a member on this host.
    static func local(_ name: String, withPageAt port: Int?) -> NodeConfiguration {
        var configuration = NodeConfiguration(
            cluster: "accounts", name: name, expecting: 3, dataDirectory: "data/\(name)")
        if let port { configuration.monitoring = Monitoring(listen: NodeAddress("127.0.0.1", port: port)) }
        return configuration
    }

    static func serve(_ configuration: NodeConfiguration) async throws {
        let node = try await Node.join(configuration, logger: Logger(label: configuration.name))
        _ = try await node.host(
            "accounts", shards: 8, placement: .replicas(3), options: .init(durability: .everyMember)
        ) {
            Account(actorSystem: $0)
        }
        try await node.run()
    }

    static func connect() async throws -> Account.Sharded {
        let configuration =
            getenv("LOCKSTEP_CLUSTER") == nil
            ? ClientConfiguration(cluster: "accounts") : try NodeSettings().clientConfiguration()
        return try await Client.connect(configuration).shards(Account.self, "accounts")
    }

    static func open(_ accounts: Account.Sharded) async throws {
        var calls: [Call<Void>] = []
        for number in numbers { calls.append(try await accounts[number].pipeline.open(with: 100)) }
        for call in calls { try await call.value }
        try await audit(accounts)
    }

    /// Makes sixteen transfers at a time, and reports their number each second. Any error but a refusal ends the program.
    static func transfer(for seconds: Int, in accounts: Account.Sharded) async throws {
        for _ in 0..<seconds {
            var made = 0
            var refused = 0
            let end = ContinuousClock.now + .seconds(1)
            while .now < end {
                var calls: [Call<Void>] = []
                for _ in 0..<16 {
                    let payer = accounts[.random(in: numbers)]
                    calls.append(try await payer.pipeline.pay(.random(in: 1...20), to: .random(in: numbers)))
                }
                for call in calls {
                    do {
                        try await call.value
                        made += 1
                    } catch is TooLittleMoney {
                        refused += 1
                    }
                }
            }
            print("\(made) transfers made, \(refused) refused")
        }
    }

    /// Opens further accounts without money, and prints the time of each answer. So an audit shows which of them a mirror has lost.
    static func enrol(in accounts: Account.Sharded) async throws {
        let first = try await accounts.count
        for number in first... {
            try await accounts[number].open(with: 0)
            var time = timeval()
            gettimeofday(&time, nil)
            print("\(number + 1) accounts at \(Double(time.tv_sec) + Double(time.tv_usec) / 1e6)")
            fflush(nil)
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Counts the money in one query of all accounts, which is exact while transfers go on.
    static func audit(_ accounts: Account.Sharded) async throws {
        let money = try await accounts[0].money(togetherWith: Array(numbers.dropFirst()))
        let count = try await accounts.count
        print("The total is \(money), in \(count) accounts and \(try await accounts.shards.count) shards.")
    }
}

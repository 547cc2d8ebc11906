import Glibc
import Lockstep
import Logging

/// A member of the bank's cluster, or one of its three clients.
@main
struct Bank {
    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        let value = arguments.dropFirst().first ?? ""
        do {
            switch (arguments.first, UInt(value).map(Int.init(clamping:))) {
            case ("member", _): try await serve(as: value)
            case ("open", let count?): try await open(count, in: connect())
            case ("transfer", let seconds?): try await transfer(for: seconds, in: connect())
            case ("file", let megabytes?): try await file(megabytes, in: connect())
            default:
                print("Usage: Bank member NAME | open ACCOUNTS | transfer SECONDS | file MEGABYTES")
                exit(64)
            }
        } catch let error as LockstepError {
            print(error)
            exit(error.exitCode)
        }
    }

    static func serve(as name: String) async throws {
        let configuration = NodeConfiguration(cluster: "bank", name: name, expecting: 3, dataDirectory: "data/\(name)")
        let node = try await Node.join(configuration, logger: Logger(label: name))
        _ = try await node.host("accounts", options: .init(durability: .everyMember)) { Accounts(actorSystem: $0) }
        try await node.run()
    }

    static func connect() async throws -> Accounts.Handle {
        try await Client.connect(ClientConfiguration(cluster: "bank")).group(Accounts.self, "accounts")
    }

    /// Opens a thousand accounts in each update, so that other callers never wait for long.
    static func open(_ count: Int, in accounts: Accounts.Handle) async throws {
        for first in stride(from: 0, to: count, by: 1000) {
            let numbers = first..<min(first + 1000, count)
            try await accounts.open(numbers.map { Account(owner: "Customer \($0)", balance: 1_000_000) })
        }
        print("The bank has \(try await accounts.count()) accounts.")
    }

    /// Makes one transfer after the other, and reports the longest of each second.
    static func transfer(for seconds: Int, in accounts: Accounts.Handle) async throws {
        let numbers = 0..<max(try await accounts.count(), 1)
        for _ in 0..<seconds {
            var count = 0
            var longest = Duration.zero
            let end = ContinuousClock.now + .seconds(1)
            while .now < end {
                let start = ContinuousClock.now
                try await accounts.transfer(1, from: .random(in: numbers), to: .random(in: numbers))
                count += 1
                longest = max(longest, .now - start)
            }
            print("\(count) transfers, the longest in \(Int(longest / .milliseconds(1))) ms")
        }
    }

    /// Stores one large document, and reads it back.
    static func file(_ megabytes: Int, in accounts: Accounts.Handle) async throws {
        let document = [UInt8](repeating: .random(in: 1...255), count: megabytes * 1_000_000)
        try await accounts.file(document, as: "annual report")
        let isIntact = try await accounts.document("annual report") == document
        print("A document of \(megabytes) MB was filed, and has come back \(isIntact ? "intact" : "damaged").")
    }
}

import Foundation
import LockstepByzantine
import Synchronization

/// The orders that the generals have agreed on.
struct Campaign: AgreedMachine, Equatable {
    var orders: [String] = []

    /// Returns the number of the order.
    mutating func apply(_ order: String, from client: PublicKey) -> Int {
        orders.append(order)
        return orders.count
    }
}

/// Four generals agree on orders, although their first leader, Dorian, gives one order to Ada and Basil, and another to Clea.
///
/// The traitor needs no code of his own. He is two honest parties with one key, each of which talks to some of the generals.
@main
struct Program {
    static let names = ["Dorian", "Ada", "Basil", "Clea"]
    static let folder = FileManager.default.temporaryDirectory.appending(path: "generals-\(UUID())")
    static let host = "127.0.\(Int.random(in: 1...254)).1"

    static func main() async throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let keys = names.map { _ in PrivateKey() }
        let queen = PrivateKey()

        /// Returns the committee as somebody sees it who has these ports for the generals. Nobody listens at port 9.
        func committee(_ ports: Int...) -> Committee {
            let parties = names.indices.map {
                Committee.Party(names[$0], key: keys[$0].publicKey, at: [NodeAddress(host, port: ports[$0])])
            }
            return Committee("campaign", parties: parties, clients: [queen.publicKey])
        }
        let known = committee(7600, 7601, 7602, 7603)
        let traitor = [
            try await start("dorian-west", key: keys[0], at: 7600, in: committee(7600, 7601, 7602, 9)),
            try await start("dorian-east", key: keys[0], at: 7604, in: committee(7604, 9, 9, 7603)),
        ]
        var loyal: [(node: Node, party: Party<Campaign>)] = []
        for place in 1...3 {
            loyal.append(try await start(names[place], key: keys[place], at: 7600 + place, in: known, reports: true))
        }

        // The generals connect with each other.
        try await Task.sleep(for: .seconds(1))

        let court = try await CommitteeClient<Campaign>(of: known)
        func give(_ order: String) async throws {
            print("Two generals confirm that \"\(order)\" is order \(try await court.send(order, signedBy: queen)).")
        }
        try await give("attack at dawn")
        // This order reaches only Dorian, who offers it to Clea as the first order. The queen's next order withdraws it.
        let conspirators = try await CommitteeClient<Campaign>(of: committee(7604, 9, 9, 9))
        let plot = Task { try await conspirators.send("retreat", signedBy: queen) }
        while try await loyal[0].party.progress.leader == names[0] { try await Task.sleep(for: .milliseconds(50)) }
        plot.cancel()
        _ = await plot.result
        let orders = ["hold the bridge", "march north"]
        for order in orders { try await give(order) }

        print()
        for (name, (_, party)) in zip(names.dropFirst(), loyal) {
            while try await party.machine.orders.last != orders.last { try await Task.sleep(for: .milliseconds(50)) }
            print(
                "\(name) follows \(try await party.progress.leader), and has the orders \(try await party.machine.orders)."
            )
        }
        for evidence in try await loyal[0].party.evidence {
            print(
                "\nThe public keys prove that \(evidence.culprit(in: known)?.name ?? "nobody") has lied. He has signed both:"
            )
            for statement in evidence.statements { print("  the \(statement)") }
        }
        for (node, party) in traitor + loyal {
            await party.close()
            await node.leave()
        }
    }

    /// Starts a party as a cluster of one node, with a cluster key and a data directory of its own.
    static func start(_ name: String, key: PrivateKey, at port: Int, in committee: Committee, reports: Bool = false)
        async throws -> (
            node: Node, party: Party<Campaign>
        )
    {
        var configuration = NodeConfiguration(
            cluster: "\(name)-\(host)", name: name, expecting: 1, dataDirectory: folder.appending(path: name).path)
        configuration.key = .secret(Array(PrivateKey().secret.utf8))
        let node = try await Node.join(configuration)
        let printed = Mutex<Set<Statement>>([])
        let party = try await Party(
            of: committee, key: key, on: node, listeningAt: NodeAddress(host, port: port), running: Campaign()
        ) { heard in
            guard reports, heard.statement.kind == .proposal, printed.withLock({ $0.insert(heard.statement).inserted })
            else { return }
            print("\(name) gets \(heard.requests), signed by \(heard.signer): the \(heard.statement).")
        }
        return (node, party)
    }
}

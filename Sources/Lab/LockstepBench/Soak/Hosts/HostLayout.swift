/// The machines of one cluster of `lockstep-lab soak --hosts`, by number: first the hosts, then the machines of the clients.
struct HostLayout: Equatable {
    let hosts: [Int]
    let clients: [Int]
    /// The hosts whose addresses are the seeds.
    let seeds: [Int]
    /// The host whose process is never ended, so that it has to find each later cluster, and its leaks add up.
    let survivor: Int?

    /// Creates the layout for a seed. Any four seeds in a row have all hosts or only some as seeds, each with and
    /// without a survivor.
    init(hosts count: Int, seed: UInt64) {
        hosts = Array(0..<count)
        clients = [count, count + 1]
        seeds = seed % 2 == 0 ? hosts : Array(hosts.prefix(max(3, count / 2 + 1)))
        survivor = seed / 2 % 2 == 0 ? nil : Int(seed / 4 % UInt64(count))
    }

    var machines: [Int] { hosts + clients }

    /// Returns true if these hosts are a majority of all hosts and of the seeds. Then the cluster must serve.
    func isMajority(_ some: Set<Int>) -> Bool {
        2 * some.count > hosts.count && 2 * seeds.count(where: some.contains) > seeds.count
    }

    func name(of machine: Int) -> String { machine < hosts.count ? "h\(machine)" : "c\(machine - hosts.count)" }

    func names(of machines: some Sequence<Int>) -> String { machines.sorted().map(name).joined(separator: ", ") }
}

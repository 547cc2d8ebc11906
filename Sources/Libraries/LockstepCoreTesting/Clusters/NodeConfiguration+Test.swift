import Lockstep

extension NodeConfiguration {
    /// Returns the configurations of a cluster whose nodes are named `a`, `b` and so on. `seed` decides its name and key.
    static func ofTestCluster(count: Int, seed: UInt64 = .random(in: .min ... .max)) throws -> [NodeConfiguration] {
        guard count > 0 else {
            throw TestClusterError("A cluster of \(count) nodes was requested; it needs 1 or more.")
        }
        var random = SeededRandom(seed: seed)
        let cluster = "test-\(random.next())"
        // A test should not need a home, nor leave a key there.
        let key = ClusterKey.secret((0..<32).map { _ in .random(in: .min ... .max, using: &random) })
        return (0..<count).map { place in
            var configuration = NodeConfiguration(cluster: cluster, name: nodeName(place), expecting: count)
            // Many nodes share this process and its cores; one that is starved must not look like one that is dead.
            configuration.failureTimeout = .seconds(2)
            // A test may cut a node off many times in a minute.
            configuration.quarantineTime = .zero
            configuration.key = key
            return configuration
        }
    }

    /// Returns `a` to `y`, then `za` and so on: names that sort in the order of their indices.
    private static func nodeName(_ place: Int) -> String {
        let letters = Array("abcdefghijklmnopqrstuvwxyz")
        return String(repeating: "z", count: place / 25) + String(letters[place % 25])
    }
}

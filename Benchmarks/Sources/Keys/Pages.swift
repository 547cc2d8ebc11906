import LockstepShards

@Replicated(key: Int.self)
private distributed actor IndexedScore {
    @Indexed private var score = 0

    distributed func set(_ score: Int) -> Int {
        self.score = score
        return score
    }
}

@Replicated(key: Int.self)
private distributed actor PlainScore {
    private var score = 0

    distributed func set(_ score: Int) -> Int {
        self.score = score
        return score
    }
}

/// Prints the time of a page of 20 among few and among many actors, and what an index adds to an update.
func measurePages(actors: Int, on nodes: [Node]) async throws {
    let scores = 1..<1_000_000_000
    for (name, count) in [("few", 1000), ("many", actors)] as [(GroupID, Int)] {
        let indexed = try await nodes.host { try await $0.host(name) { IndexedScore(actorSystem: $0) } }
        try await pipeline(count) { try await indexed[$0].pipeline.set(.random(in: scores)) }
        try await report("a page among \(count) actors", calls: 10_000) { calls in
            for _ in 0..<calls {
                _ = try await indexed.page(by: \.score, in: (Int.random(in: scores) / 2)..., limit: 20)
            }
        }
        let plain = try await nodes.host { try await $0.host(GroupID("\(name)-plain")) { PlainScore(actorSystem: $0) } }
        try await pipeline(count) { try await plain[$0].pipeline.set(.random(in: scores)) }
        try await report("  an update with the index", calls: 200_000) { calls in
            try await pipeline(calls) { _ in try await indexed[.random(in: 0..<count)].pipeline.set(.random(in: scores))
            }
        }
        try await report("  an update without it", calls: 200_000) { calls in
            try await pipeline(calls) { _ in try await plain[.random(in: 0..<count)].pipeline.set(.random(in: scores)) }
        }
    }
}

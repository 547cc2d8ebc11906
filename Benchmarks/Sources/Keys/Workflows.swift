import LockstepWorkflows

@Replicated(key: String.self)
private distributed actor Stock {
    private var taken = 0

    distributed func take() { taken += 1 }
}

/// Prints the rate and the median time of durable workflows with three steps, for several numbers of callers.
///
/// - Parameter concurrency: The `effectConcurrency`.
func measureWorkflows(concurrency: Int, on nodes: [Node]) async throws {
    var durable = GroupOptions(durability: .everyMember)
    durable.effectConcurrency = concurrency
    var hosted: [Workflows<Bool, Int>] = []
    try await withThrowingTaskGroup(of: Workflows<Bool, Int>.self) { tasks in
        for node in nodes {
            tasks.addTask { [durable] in
                let stock = try await node.host("stock", options: durable) { Stock(actorSystem: $0) }
                return try await node.host(Workflow<Bool, Int>("orders"), options: durable) { callsActors, steps in
                    var number = 0
                    for _ in 1...3 {
                        if callsActors {
                            try await stock[steps.id + "/\(number)"].take()
                            number += 1
                        } else {
                            number = try await steps.perform("add") { [number] _ in number + 1 }
                        }
                    }
                    return number
                }
            }
        }
        for try await workflows in tasks { hosted.append(workflows) }
    }
    for (kind, callsActors) in [("empty steps", false), ("calls of actors", true)] {
        for callers in [1, 256] {
            let start = ContinuousClock.now
            let times = try await withThrowingTaskGroup(of: [Duration].self) { tasks in
                for caller in 0..<callers {
                    tasks.addTask { [workflows = hosted[caller % hosted.count]] in
                        var times: [Duration] = []
                        while case let begun = ContinuousClock.now, begun < start + .seconds(5) {
                            let result = try await workflows["\(Int.random(in: 0..<1 << 60))"].run(callsActors)
                            precondition(result == 3, "each workflow must take three steps")
                            times.append(.now - begun)
                        }
                        return times
                    }
                }
                return try await tasks.reduce(into: []) { $0 += $1 }
            }
            let rate = Int(Double(times.count) / ((.now - start) / .seconds(1)))
            print(
                "concurrency \(concurrency), \(kind), \(callers) \(callers == 1 ? "caller" : "callers"): \(rate) workflows a second, median \(Int(times.sorted()[times.count / 2] / .microseconds(1))) µs"
            )
        }
    }
}

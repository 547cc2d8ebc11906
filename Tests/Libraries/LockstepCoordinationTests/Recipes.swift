import Lockstep
import LockstepCoordination

/// The examples of the articles, word for word. ``RecipeTests`` compares them with the articles, and runs them.
struct Recipes: Sendable {
    /// The lines that the examples have printed.
    let lines = Shared<[String]>([])

    private func print(_ items: String...) { lines.withLock { $0.append(items.joined(separator: " ")) } }

    func simulate(_ coordination: Coordination, steps: Int) async throws {
        let barrier = try coordination.barrier("step", parties: 3)
        for step in 0..<steps {
            print("step \(step)")
            try await barrier.wait(timeout: .seconds(10))
        }
    }

    func importAll(_ coordination: Coordination) async throws {
        try await coordination.doubleBarrier("import", parties: 3).run { print("one of three parts") }
        print("all three are done")
    }

    func warmUp(_ coordination: Coordination) async throws {
        let latch = try coordination.countdownLatch("warm", count: 3)
        try await latch.countDown()
        try await latch.wait(timeout: .seconds(60))
    }

    func runScheduler(_ node: Node, as name: String) async throws {
        let election = try await node.coordination().election("scheduler")
        try await election.lead(as: name) { term in
            print("leading, in term \(term)")
            while true { try await Task.sleep(for: .seconds(3600)) }
        }
    }

    func follow(_ coordination: Coordination) async throws {
        let election = coordination.election("scheduler")
        print(try await election.leader?.name ?? "nobody")
        for try await leader in election.leaders {
            print(leader?.name ?? "nobody")
        }
    }

    func sweep(_ node: Node) async {
        for await parts in node.shares(of: Array(0..<64)) { print("mine: \(parts)") }
    }

    /// Storage outside the cluster, which refuses a stale token.
    actor Storage {
        struct Refused: Error {}

        private var greatest = FencingToken(value: 0)
        private var content = ""

        func write(_ text: String, token: FencingToken) throws {
            guard token >= greatest else { throw Refused() }
            greatest = token
            content = text
        }
    }

    func publish(_ text: String, in storage: Storage, from node: Node) async throws {
        try await node.lock("front page").withLock(timeout: .seconds(5)) { token in
            try await storage.write(text, token: token)
        }
    }

    func work(_ coordination: Coordination) async throws {
        let catalog = coordination.readWriteLock("catalog")
        try await catalog.withReadLock { _ in print("many at a time") }
        try await catalog.withWriteLock { token in print("alone, under \(token)") }

        let uploads = try coordination.semaphore("uploads", permits: 8)
        try await uploads.withPermits(2) { print("a large one") }
    }

    func land(_ coordination: Coordination) async throws {
        let hold = try await coordination.lock("runway").acquire()
        print("landing under \(hold.token)")
        await hold.release()
    }

    func start(_ node: Node) async throws {
        let coordination = try await node.coordination()
        try await coordination.lock("runway-3").withLock { token in print("turn \(token)") }
    }

    func land(_ client: Client) async throws {
        let coordination = try await client.coordination()
        try await coordination.lock("runway-3").withLock { token in print("turn \(token)") }
    }

    struct Plan: Codable, Sendable {
        var route: [String]
    }

    func share(_ coordination: Coordination) async throws {
        let number = try await coordination.counter("orders").add()
        print("order \(number)")

        let plan = coordination.register("plan", of: Plan.self)
        let present = try await plan.get()
        let next = Plan(route: (present?.value.route ?? []) + ["harbour"])
        if try await plan.set(next, replacing: present?.version ?? 0) == nil { print("somebody was faster") }
    }

    func watchSettings(_ coordination: Coordination) async throws {
        let settings = coordination.map("settings", of: String.self)
        try await settings.set("blue", for: "theme/color")
        for try await event in settings.watch(prefix: "theme/") {
            switch event {
            case .all(let values): print("\(values.count) settings")
            case .set(let key, let value): print("\(key) is \(value.value)")
            case .removed(let key): print("\(key) is gone")
            }
        }
    }

    func consume(_ coordination: Coordination) async throws {
        let jobs = coordination.queue("jobs", of: String.self)
        try await jobs.add("resize 7.png")
        try await jobs.withNext(timeout: .seconds(5)) { job in print(job) }
    }

    func look(_ coordination: Coordination) async throws {
        let jobs = coordination.queue("jobs", of: String.self)
        for item in try await jobs.items(.dead) {
            print(item.content, item.failure ?? "")
            try await jobs.retry(item.id)
        }
    }

    func listen(_ coordination: Coordination) async throws {
        let alerts = coordination.topic("alerts", of: String.self)
        let messages = alerts.messages
        try await alerts.publish("fire")
        for try await event in messages {
            switch event {
            case .message(let text): print(text)
            case .missed: print("some alerts may be missing")
            }
        }
    }
}

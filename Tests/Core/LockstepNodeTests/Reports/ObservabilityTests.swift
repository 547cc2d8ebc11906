import Instrumentation
import LockstepCoreTesting
import LockstepMonitoring
import LockstepShards
import Metrics
import MetricsTestKit
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine

/// Carries one string through the process's instrument.
private struct StringInstrument: Instrument {
    func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout ServiceContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        context[RequestKey.self] = extractor.extract(key: "request", from: carrier)
    }

    func inject<Carrier, Inject: Injector>(
        _ context: ServiceContext, into carrier: inout Carrier, using injector: Inject
    ) where Inject.Carrier == Carrier {
        if let request = context[RequestKey.self] { injector.inject(request, forKey: "request", into: &carrier) }
    }
}

private enum RequestKey: ServiceContextKey {
    typealias Value = String
}

/// The systems of a process are set up once.
private let metrics: TestMetrics = {
    let metrics = TestMetrics()
    MetricsSystem.bootstrap(metrics)
    InstrumentationSystem.bootstrap(StringInstrument())
    return metrics
}()

/// The requests that the replicas of this process saw.
private let seen = Mutex<[String]>([])

private func noteRequest() { seen.withLock { $0.append(ServiceContext.current?[RequestKey.self] ?? "none") } }

@Replicated
distributed actor Traced {
    private var count = 0

    distributed func count(_ more: Int) -> Int {
        noteRequest()
        count += more
        return count
    }

    @Query
    distributed func total() -> Int { count }

    @Query
    distributed func request() -> String { ServiceContext.current?[RequestKey.self] ?? "none" }
}

@Replicated(key: Int.self)
distributed actor TracedByKey {
    private var count = 0

    /// Returns the request in whose context the update runs.
    @Keyed(by: "other")
    distributed func count(with other: Int) -> String {
        withActor(other) { $0.count += 1 }
        return request()
    }

    @Query
    distributed func request() -> String { ServiceContext.current?[RequestKey.self] ?? "none" }
}

@Suite("Tracing and metrics", .serialized, .timeLimit(.minutes(1)))
struct ObservabilityTests {
    @Test("The caller's service context reaches every replica")
    func theContextOfTheCallerTravelsWithTheCall() async throws {
        _ = metrics
        try await withCluster(of: 3) { nodes in
            let traced = try await hostEverywhere("traced", on: nodes) { Traced(actorSystem: $0) }
            seen.withLock { $0 = [] }
            _ = try await traced[0].count(1)
            var context = ServiceContext.topLevel
            context[RequestKey.self] = "request 17"
            let count = try await ServiceContext.withValue(context) { try await traced[1].count(2) }
            #expect(count == 3)
            for handle in traced { #expect(try await handle.total() == 3) }
            let all = seen.withLock { $0 }
            #expect(all.count == 6 && all.filter { $0 == "request 17" }.count == 3)
        }
    }

    @Test(
        "Each call by key has its own caller's service context, also in a batch and across shards", arguments: [1, 4])
    func theContextOfACallByKey(shards: Int) async throws {
        _ = metrics
        try await withCluster(of: 2) { nodes in
            async let first = nodes[0].host("traced", shards: shards, placement: .replicas(1)) {
                TracedByKey(actorSystem: $0)
            }
            async let second = nodes[1].host("traced", shards: shards, placement: .replicas(1)) {
                TracedByKey(actorSystem: $0)
            }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            for traced in try await [first, second, client.shards(TracedByKey.self, "traced")] {
                let requests = (0..<60).map { $0.isMultiple(of: 3) ? nil : "request \($0)" }
                var calls: [Call<String>] = []
                for (number, request) in requests.enumerated() {
                    var context = ServiceContext.topLevel
                    context[RequestKey.self] = request
                    try await ServiceContext.withValue(context) {
                        calls.append(try await traced[number % 5].pipeline.count(with: number % 7))
                        if number == 1 { #expect(try await traced[number].request() == request) }
                    }
                }
                for (call, request) in zip(calls, requests) { #expect(try await call.value == request ?? "none") }
            }
            await client.close()
        }
    }

    /// The caller's task runs the update itself if the node's thread sleeps, or is its own.
    @Test("An oversized service context is hidden even from the caller's own replica")
    func aContextThatDoesNotTravelIsSeenNowhere() async throws {
        _ = metrics
        try await withCluster(of: 1) { nodes in
            let traced = try await nodes[0].host("traced") { Traced(actorSystem: $0) }
            seen.withLock { $0 = [] }
            var context = ServiceContext.topLevel
            context[RequestKey.self] = String(repeating: "x", count: 1 + CallBaggage.sizeMax)
            for executor in [nil, nodes[0].executor] {
                try await ServiceContext.withValue(context) {
                    try await withTaskExecutorPreference(executor) {
                        for _ in 0..<20 {
                            _ = try await traced.count(1)
                            // The thread goes to sleep.
                            try await Task.sleep(for: .milliseconds(1))
                        }
                    }
                }
            }
            #expect(seen.withLock { $0 } == Array(repeating: "none", count: 40))
        }
    }

    @Test("A client's service context reaches every replica")
    func theContextOfAClientDoesToo() async throws {
        _ = metrics
        try await withCluster(of: 2) { nodes in
            let handles = try await hostEverywhere("traced", on: nodes) { Traced(actorSystem: $0) }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let traced = try await client.group(Traced.self, "traced")
            seen.withLock { $0 = [] }
            _ = try await traced.count(1)
            #expect(try await traced.request() == "none")
            var context = ServiceContext.topLevel
            context[RequestKey.self] = "request 18"
            let known = try await ServiceContext.withValue(context) {
                (count: try await traced.count(2), request: try await traced.request())
            }
            #expect(known == (3, "request 18"))
            // A context that is too long to send is dropped, and the call proceeds.
            context[RequestKey.self] = String(repeating: "x", count: 5000)
            let long = try await ServiceContext.withValue(context) {
                (count: try await traced.count(3), request: try await traced.request())
            }
            #expect(long == (6, "none"))
            await client.close()
            for handle in handles { #expect(try await handle.total() == 6) }
            let all = seen.withLock { $0 }
            #expect(all.count == 6 && all.filter { $0 == "request 18" }.count == 2)
        }
    }

    @Test("Metrics count updates and queries")
    func updatesAndQueriesAreCounted() async throws {
        _ = metrics
        try await withCluster(of: 1) { nodes in
            let traced = try await nodes[0].host("counted") { Traced(actorSystem: $0) }
            for _ in 0..<5 { _ = try await traced.count(1) }
            _ = try await traced.total()
            let dimensions = [("group", "counted")]
            // The batch is counted when all of it has run.
            _ = try await traced.group.status()
            #expect(try metrics.expectCounter("lockstep_updates_total", dimensions).totalValue == 5)
            #expect(try metrics.expectCounter("lockstep_queries_total", dimensions).totalValue == 1)
        }
    }

    @Test("A metrics backend receives the gauges and the latencies of a node without a port")
    func gaugesArePublished() async throws {
        _ = metrics
        try await withCluster(of: 1) { nodes in
            let traced = try await nodes[0].host("published") { Traced(actorSystem: $0) }
            let dimensions = [("group", "published")]
            let publishing = Task { await nodes[0].publishMetrics(every: .zero) }
            defer { publishing.cancel() }
            while (try? metrics.expectGauge("lockstep_group_ready", dimensions))?.lastValue != 1 {
                try await Task.sleep(for: .milliseconds(10))
            }
            _ = try await traced.count(1)
            #expect(try metrics.expectTimer("lockstep_update_duration_seconds", dimensions).values.count == 1)
        }
    }

    @Test("A call with damaged baggage still runs")
    func damagedBaggageChangesNothing() {
        var ran = 0
        for bytes in [[], [0xCE], [0xFF, 0x00], [0xCE, 0x01, 0x81]] as [[UInt8]] {
            CallBaggage.with(bytes) { ran += 1 }
        }
        #expect(ran == 4)
    }
}

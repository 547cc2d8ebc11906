import Foundation
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepCluster
@testable import LockstepControlPlane
@testable import LockstepEncoding
@testable import LockstepEngine
@testable import LockstepMonitoring
@testable import LockstepThreads

@Replicated
distributed actor Counter {
    private var count = 0

    distributed func add() { count += 1 }
}

@Suite("The formats of metrics and of the status", .timeLimit(.minutes(1)))
struct FormatTests {
    @Test("Prometheus text and JSON both report a durable group with quotes in its name")
    func formats() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let name = "a\"b\\\n"
            let counter = try await cluster.host(GroupID(name)) { Counter(actorSystem: $0) }["a"]
            try await counter.add()
            var report = try await cluster["a"].report()
            #expect(report.groups[0].latency == nil)
            try await counter.add()
            while report.groups[0].replica.updates < 2 {
                try await Task.sleep(for: .milliseconds(50))
                report = try await cluster["a"].report()
            }
            for line in [
                #"lockstep_updates_total{group="a\"b\\\n"} 2"#, #"lockstep_log_bytes{group="#,
                #"lockstep_update_duration_seconds_bucket{group="a\"b\\\n",le="+Inf"} 1"#,
                #"lockstep_log_write_duration_seconds_bucket{le="+Inf"} "#,
            ] {
                #expect(report.prometheusText.contains(line))
            }
            report.silent = [report.members[0].incarnation]
            let text = try StatusDocument(report).encoded()
            #expect(text.contains(#""isHeard":false"#))
            let json = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any]
            let group = (json?["groups"] as? [[String: Any]])?.first
            #expect(group?["name"] as? String == name)
            #expect(group?["replicas"] as? [String] == ["a"])
        }
    }

    @Test("A quarantine and a slow member are in the metrics, the problems and the data of the page")
    func demotions() throws {
        var report = NodeReport(cluster: "shop", node: "a")
        report.quarantines = [ClusterView.Quarantine(node: "c", reason: .slow, remaining: .seconds(20))]
        report.slowMembers = ["b"]
        for line in [
            "lockstep_quarantined_nodes 1", "lockstep_slow_members 1", "lockstep_kept_out 0",
            #"lockstep_exclusions_total{reason="slow"} 0"#,
        ] {
            #expect(report.prometheusText.contains("\n\(line)\n"))
        }
        #expect(try StatusDocument(report).encoded().contains(#"[{"name":"c","reason":"slow","seconds":20}]"#))
        #expect(
            Diagnosis(report, since: nil).problems.map(\.text) == [
                #"The node "c" was left out as slow, and stays in quarantine for 20 s."#,
                #"A majority finds the member "b" slow, and it is still in the view."#,
            ])
    }

    @Test("The expiry of a certificate is a metric")
    func certificateExpiry() {
        let report = NodeReport(cluster: "shop", node: "a", certificateExpiry: 1_800_000_000)
        #expect(report.prometheusText.contains("\nlockstep_certificate_expiry_timestamp_seconds 1800000000\n"))
    }

    @Test("Metrics are printed in the Prometheus format, omitting values that a group lacks")
    func prometheusLines() {
        var report = NodeReport(cluster: "shop", node: "a", throttledSeconds: 0.25, clockStepSeconds: -30)
        report.groups = ["ä", "b"].map { NodeReport.Group(name: $0, poller: 0) }
        report.groups[1].replica.updates = 1_000_000
        report.groups[1].latency = .init(buckets: .init { [0: 9, 1: 1][$0] ?? 0 }, count: 10, seconds: 0.5)
        let text = report.prometheusText
        for lines in [
            "\nlockstep_clock_step_seconds -30\n", "\nlockstep_throttled_seconds_total 0.25\n",
            """
            # TYPE lockstep_updates_total counter
            lockstep_updates_total{group="ä"} 0
            lockstep_updates_total{group="b"} 1000000

            """,
            """
            # TYPE lockstep_update_duration_seconds histogram
            lockstep_update_duration_seconds_bucket{group="b",le="5e-06"} 9
            lockstep_update_duration_seconds_bucket{group="b",le="1e-05"} 10

            """,
            """
            lockstep_update_duration_seconds_bucket{group="b",le="+Inf"} 10
            lockstep_update_duration_seconds_sum{group="b"} 0.5
            lockstep_update_duration_seconds_count{group="b"} 10

            """,
        ] {
            #expect(text.contains(lines))
        }
        #expect(!text.contains("lockstep_log_"))
    }

    @Test("Groups beyond the first hundred share one histogram and keep their own counters")
    func histogramsAreLimited() {
        var report = NodeReport(cluster: "shop", node: "a")
        report.groups = (0..<103).map { NodeReport.Group(name: "g\($0)", poller: 0) }
        for index in [99, 100, 102] {
            report.groups[index].latency = .init(buckets: .init { $0 == 0 ? 2 : 0 }, count: 2, seconds: 0.25)
        }
        let lines = report.prometheusText.split(separator: "\n")
        #expect(
            lines.filter { $0.hasPrefix("lockstep_update_duration_seconds_") && !$0.contains("_bucket") } == [
                #"lockstep_update_duration_seconds_sum{group="g99"} 0.25"#,
                #"lockstep_update_duration_seconds_count{group="g99"} 2"#,
                #"lockstep_update_duration_seconds_sum{group=""} 0.5"#,
                #"lockstep_update_duration_seconds_count{group=""} 4"#,
            ])
        #expect(lines.contains(#"lockstep_updates_total{group="g102"} 0"#))
    }
}

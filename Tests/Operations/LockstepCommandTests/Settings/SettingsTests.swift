import Foundation
import Lockstep
import LockstepMonitoring
import LockstepProcesses
import LockstepSettings
import Testing

@testable import LockstepCommand

#if SwiftConfiguration
    import Configuration
#endif

struct SettingsTests {
    private let plain = NodeConfiguration(cluster: "shop", name: "a", expecting: 3)

    /// Returns the settings of `plain` with further variables, which are given without their prefix.
    private func settings(_ variables: [String: String]) -> NodeSettings {
        var environment = ["LOCKSTEP_CLUSTER": "shop", "LOCKSTEP_NAME": "a", "LOCKSTEP_EXPECTING": "3"]
        for (name, text) in variables { environment["LOCKSTEP_\(name)"] = text }
        return NodeSettings(environment: environment)
    }

    private func mistakes(in settings: NodeSettings) -> String {
        let error = #expect(throws: LockstepError.self) { try settings.configuration() }
        #expect(error?.exitCode == 78)
        return error?.message ?? ""
    }

    @Test("Each environment variable sets its property of the node's configuration")
    func variables() throws {
        var expected = plain
        expected.listen = "r.shop:1"
        expected.seeds = ["a.shop:1", "[fd00::7]:2"]
        expected.fabric = .verbs(device: "mlx5_0", port: 2, .tls(.folder("/tls")))
        expected.key = .file("/key")
        expected.dataDirectory = "/data"
        expected.monitoring = .init(listen: "0.0.0.0:3", password: "sesame")
        expected.role = .reader
        expected.labels = ["zone": "z", "rack": "r"]
        expected.rejoin = .automatically
        expected.joinTimeout = .seconds(3600)
        expected.leaveTimeout = .seconds(120)
        expected.callTimeout = .seconds(3)
        expected.failureTimeout = .milliseconds(40)
        expected.lagLimit = .milliseconds(80)
        expected.quarantineTime = .seconds(7)
        expected.stallTimeout = .seconds(5)
        expected.diskTimeout = .seconds(6)
        expected.memoryLimitBytes = 2 << 30
        expected.reads = .ordered
        expected.regionBytes = 64 << 20
        expected.ringBytes = 8192
        expected.pollers = .numaNodes([0, 1])
        expected.spinTime = .seconds(9)
        expected.rdmaGidIndex = 3
        expected.rdmaPartitionKey = 0x8001
        expected.rdmaTrafficClass = 106
        expected.rdmaServiceLevel = 5
        let given = settings([
            "LISTEN": "r.shop:1", "SEEDS": "a.shop:1, [fd00::7]:2", "FABRIC": "verbs:mlx5_0:2", "SECURITY": "tls:/tls",
            "KEY_FILE": "/key", "DATA_DIRECTORY": "/data", "MONITORING": "0.0.0.0:3", "ROLE": "reader",
            "LABELS": "zone=z,rack=r", "REJOIN": "automatically", "JOIN_TIMEOUT": "1h", "LEAVE_TIMEOUT": "2m",
            "LAG_LIMIT": "80ms", "QUARANTINE_TIME": "7s",
            "CALL_TIMEOUT": "3s", "FAILURE_TIMEOUT": "40ms", "STALL_TIMEOUT": "5s", "DISK_TIMEOUT": "6 s",
            "MEMORY_LIMIT_BYTES": "2GiB", "REGION_BYTES": "64MiB", "RING_BYTES": "8192", "POLLERS": "numa:0,1",
            "MONITORING_PASSWORD": "sesame", "READS": "ordered", "SPIN_TIME": "9s",
            "RDMA_GID_INDEX": "3", "RDMA_PARTITION_KEY": "0x8001", "RDMA_TRAFFIC_CLASS": "106",
            "RDMA_SERVICE_LEVEL": "5",
        ])
        #expect(try given.configuration() == expected)
    }

    @Test(
        "A wrong value is reported with the name of its variable",
        arguments: [
            ("NAME", "a b"), ("EXPECTING", "65"), ("JOIN_TIMEOUT", "30"), ("FAILURE_TIMEOUT", "1ms"),
            ("SEEDS", "a:1,b"),
            ("LISTEN", "a:1"), ("RING_BYTES", "99999999999GiB"), ("POLLERS", "3"), ("FABRIC", "verbs::"),
            ("LABELS", "zone"), ("RDMA_GID_INDEX", "3"), ("RDMA_PARTITION_KEY", "8001"), ("RDMA_TRAFFIC_CLASS", "256"),
            ("KEY_FILE", ""), ("SETTINGS_FILE", "/dev/zero"), ("SETTINGS_FILE", "/missing"),
        ])
    func wrongValue(name: String, text: String) {
        #expect(mistakes(in: settings([name: text])).contains("LOCKSTEP_\(name)"))
    }

    @Test("Misspelt and missing variables are reported together, and unrelated variables are ignored")
    func misspelt() throws {
        let message = mistakes(in: NodeSettings(environment: ["LOCKSTEP_DATA_DIR": "/data"]))
        #expect(message.hasPrefix("LOCKSTEP_DATA_DIR from") && message.contains("mean LOCKSTEP_DATA_DIRECTORY?"))
        #expect(message.contains("LOCKSTEP_CLUSTER is not set"))
        #expect(try settings(["REPLAY": "1", "SERVICE_HOST": "h", "PORT": "tcp://h:1"]).configuration() == plain)
    }

    @Test("The environment overrides the file, and a mistake in the file is reported with its line")
    func file() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        func read(_ text: String) throws -> NodeSettings {
            try text.write(toFile: "\(folder.path)/env", atomically: false, encoding: .utf8)
            return settings(["SETTINGS_FILE": "\(folder.path)/env"])
        }
        let configuration = try read("# Shop\r\nLOCKSTEP_NAME=b\n\nLOCKSTEP_ROLE = \"witness\"\n").configuration()
        #expect(configuration.name == "a" && configuration.role == .witness)
        #expect(mistakes(in: try read("\nLOCKSTEP_ROLE=king")).contains(#"/env:2 is "king""#))
        let message = mistakes(in: try read("LOCKSTEP_KEY: sesame=="))
        #expect(message.hasPrefix("Line 1 of") && !message.contains("sesame"))
    }

    @Test("The doctor lists the settings or their mistakes, and never the key")
    func doctor() {
        let key = "open-sesame-open-sesame"
        let facts = Finding.ofSettings(settings(["KEY": key])).map(\.fact)
        #expect(facts.contains("LOCKSTEP_KEY from the environment is a secret."))
        #expect(facts.contains("LOCKSTEP_JOIN_TIMEOUT is 30s by default."))
        for variables in [["KEY": "sesame"], ["KYE": key], ["KEY": key, "KEY_FILE": "/key"]] {
            let findings = Finding.ofSettings(settings(variables))
            #expect(findings.map(\.grade) == [.bad] && !"\(findings)".contains("sesame"))
        }
        #expect(Finding.ofSettings(NodeSettings(environment: ["HOME": "/"])).isEmpty)
    }

    #if SwiftConfiguration
        @Test("Settings are read from swift-configuration providers, and the first provider wins")
        func providers() throws {
            let environment = EnvironmentVariablesProvider(environmentVariables: ["LOCKSTEP_CALL_TIMEOUT": "30s"])
            let file = InMemoryProvider(values: [
                "lockstep.cluster": "shop", "lockstep.name": "a", "lockstep.expecting": 3, "lockstep.callTimeout": "1s",
                "lockstep.labels": ConfigValue(.stringArray(["zone=z", "rack=r"]), isSecret: false),
            ])
            var expected = plain
            expected.labels = ["zone": "z", "rack": "r"]
            #expect(try NodeSettings(providers: [environment, file]).configuration() == expected)
            let wrong = InMemoryProvider(values: ["lockstep.joinTimeout": 1.5])
            #expect(mistakes(in: NodeSettings(providers: [wrong, file])).contains("`lockstep.joinTimeout`"))
        }
    #endif

    @Test("The table of settings has every property of a node's configuration, with its true default")
    func tableIsComplete() throws {
        let properties = Set(Mirror(reflecting: plain).children.compactMap(\.label))
        #expect(properties.subtracting(Setting.all.map(\.key)) == ["testHooks", "rdmaStandIn", "isAloneOnHost"])
        for setting in Setting.all {
            guard let text = setting.fallback else { continue }
            let name = setting.variable.replacing("LOCKSTEP_", with: "")
            #expect(try settings([name: text]).configuration() == plain, "\(name)")
        }
    }

    @Test("docs/operating/settings.md ends with the present table of settings")
    func pageIsCurrent() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "../../../../docs/operating/settings.md")
        let recorded = try String(contentsOf: file, encoding: .utf8)
        let head = "| variable | meaning | value | default |\n| --- | --- | --- | --- |\n"
        let rows = Setting.all.map { setting in
            let fallback = setting.fallback.map { "`\($0)`" } ?? (setting.isRequired ? "required" : "none")
            return "| `\(setting.variable)` | \(setting.meaning) | \(setting.form) | \(fallback) |\n"
        }
        let page = recorded.components(separatedBy: head)[0] + head + rows.joined()
        if ProcessInfo.processInfo.environment["LOCKSTEP_RECORD"] == "1" {
            return try page.write(to: file, atomically: true, encoding: .utf8)
        }
        #expect(page == recorded, "docs/operating/settings.md is out of date. Run this test with LOCKSTEP_RECORD=1.")
    }
}

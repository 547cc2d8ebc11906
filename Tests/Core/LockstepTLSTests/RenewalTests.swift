import Foundation
import Testing

@testable import Lockstep
@_spi(Services) @testable import LockstepControlPlane
@testable import LockstepFixtures
@testable import LockstepNetwork

@Suite("Renewed certificates", .timeLimit(.minutes(1)))
struct RenewalTests {
    /// Stands in for a certificate and its key, which belong together if their files have the same number.
    private struct Numbered: StreamCredentials { let validUntil: Int }

    @Test("Changed files are used once they are whole and have stopped changing")
    func followsFiles() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "lockstep-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let files = FabricChoice.Certificate.Files(in: folder)
        let log = LogLines()
        for path in [files.certificate, files.key] { try "1".write(toFile: path, atomically: true, encoding: .utf8) }
        let read: RenewingCredentials.Read = { () throws(LockstepError) -> any StreamCredentials in
            let texts = [files.certificate, files.key].map { try? String(contentsOfFile: $0, encoding: .utf8) }
            guard texts[0] == texts[1], let number = Int(texts[0] ?? "") else {
                throw LockstepError(.invalidConfiguration, "The key is of another certificate.")
            }
            return Numbered(validUntil: number)
        }
        let credentials = try RenewingCredentials(
            [files.certificate, files.key, files.authority], logger: log.logger, read: read)

        try "22".write(toFile: files.certificate, atomically: true, encoding: .utf8)
        for _ in 0..<3 { credentials.look() }
        #expect(credentials.validUntil == 1)
        #expect(log.lines.filter { $0.contains("The key is of another certificate.") }.count == 1)

        try "22".write(toFile: files.key, atomically: true, encoding: .utf8)
        credentials.look()
        #expect(credentials.validUntil == 1)
        credentials.look()
        #expect(credentials.current.validUntil == 22)
    }

    @Test("The expiry of a certificate is a problem in its last two weeks", arguments: [13, 15])
    func reportsExpiry(days: Int) {
        var report = NodeReport(cluster: "shop", node: "a")
        report.certificateExpiry = Int(report.time / 1_000_000_000) + days * 86_400
        #expect(Diagnosis(report, since: nil).problems.count == (days < 14 ? 1 : 0))
    }

    #if TLS
        @Test("A running node takes the files of another authority, and admits a node of that authority")
        func changesTheAuthority() async throws {
            var cluster = ClusterFixture(size: 1, seeds: NodeAddress.free(1))
            let former = try TestCertificates(of: cluster.name)
            let later = try TestCertificates(of: cluster.name)
            let used = try former.files("a")
            let renewed = try later.files("a", until: 5)
            let own = FabricChoice.Certificate.files(
                certificate: used.certificate, key: used.key, authority: used.authority)
            cluster.security = { name in name == "a" ? .tls(own) : later.security(name) }
            let first = try await cluster.join("a")
            let moves = [
                (renewed.certificate, used.certificate), (renewed.key, used.key), (renewed.authority, used.authority),
            ]
            for (source, target) in moves { #expect(rename(source, target) == 0) }
            let expiry = TestCertificates.now + 5 * TestCertificates.day
            while await first.report().certificateExpiry ?? 0 < expiry - TestCertificates.day {
                try await Task.sleep(for: .milliseconds(50))
            }
            let second = try await cluster.join("b")
            #expect(second.membership.view.members.count == 2)
            await leave([first, second])
        }

        @Test("A client connects although its first seeds have expired certificates")
        func passesOverAnExpiredSeed() async throws {
            let addresses = NodeAddress.free(4)
            var cluster = ClusterFixture(size: 1, seeds: [addresses[3]])
            let certificates = try TestCertificates(of: cluster.name)
            cluster.security = { certificates.security($0) }
            let node = try await cluster.join("a")
            let expired = try certificates.credentials("b", from: -3, until: -2)
            var ports: [TCPPort] = []
            defer { for port in ports { port.close() } }
            for address in addresses.dropLast() {
                ports.append(try await TCPPort(at: address, .tls(expired), logger: LogLines().logger) { _ in false })
            }
            var configuration = ClientConfiguration(cluster: cluster.name)
            configuration.seeds = addresses
            configuration.security = certificates.security("client")
            try await Client.connect(configuration).close()
            await node.leave()
        }
    #endif
}

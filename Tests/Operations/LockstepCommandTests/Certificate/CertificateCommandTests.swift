import Foundation
import Glibc
import Lockstep
import LockstepCertificates
import LockstepProcesses
import LockstepTestSupport
import LockstepTesting
import Testing

@testable import LockstepCommand

@Suite("The certificate command")
struct CertificateCommandTests {
    private let folder: TemporaryFolder
    private var authority: String { "\(folder.path)/authority" }
    private var nodes: String { "\(folder.path)/nodes" }

    init() throws { folder = try TemporaryFolder() }

    @Test("The certificate command creates an authority and node credentials with private file modes")
    func makesAnAuthorityAndNodes() async throws {
        let first = try await makeAuthority()
        #expect(first.status == .code(0), "\(first.text)")
        #expect(first.text.contains("lockstep certificate node --cluster shop"))
        let second = try await makeNodes("--name", "b")
        #expect(second.status == .code(0), "\(second.text)")
        #expect(second.text.contains("/etc/lockstep/shop/a"))
        for path in ["authority/authority.key", "nodes/a/node.key", "nodes/b/node.key"] {
            #expect(folder.mode(of: path) == 0o600)
        }
        #expect(folder.mode(of: "nodes/a") == 0o700)
        let report = try CertificateReport(at: "\(nodes)/b/node.pem")
        #expect(report.nodes.map(\.uri) == ["lockstep://shop/b"])
        #expect(!report.isAuthority && report.validUntil - report.validFrom > 364 * CertificateTerm.secondsADay)
        #expect(try folder.text(of: "nodes/a/authority.pem") == folder.text(of: "authority/authority.pem"))
    }

    @Test("A node's name may be longer than the 64 characters that X.509 suggests for a common name")
    func longName() throws {
        let term = CertificateTerm.range(days: 1)
        let node = NodeIdentity(cluster: "shop", name: String(repeating: "n", count: 100))
        try CertificateAuthority(of: node.cluster, valid: term).makeNode(node, in: "\(folder.path)/a", valid: term)
        #expect(try CertificateReport(at: "\(folder.path)/a/node.pem").nodes == [node])
    }

    @Test("The certificate command never overwrites a key or a certificate")
    func overwritesNothing() async throws {
        _ = try await makeAuthority()
        _ = try await makeNodes()
        let before = try ["authority/authority.key", "nodes/a/node.key", "nodes/a/node.pem"].map(folder.text)
        for run in [try await makeAuthority(), try await makeNodes()] {
            #expect(run.status == .code(1) && run.text.contains("is there already"), "\(run.text)")
        }
        #expect(try ["authority/authority.key", "nodes/a/node.key", "nodes/a/node.pem"].map(folder.text) == before)
    }

    @Test("Renewal replaces a node's certificate and keeps its key")
    func renewsACertificateAndKeepsItsKey() async throws {
        _ = try await makeAuthority()
        _ = try await makeNodes("--days", "1")
        let key = try folder.text(of: "nodes/a/node.key")
        let certificate = try folder.text(of: "nodes/a/node.pem")
        let show = try await CommandRun("certificate", "show", "\(nodes)/a")
        #expect(
            show.status == .code(0)
                && show.text.contains("note  \(nodes)/a/node.pem: node \"a\" of cluster \"shop\""))
        #expect(show.text.contains("--renew") && show.text.contains("ok    \(nodes)/a/authority.pem"))
        let renewal = try await makeNodes("--renew", "--days", "60")
        #expect(renewal.status == .code(0), "\(renewal.text)")
        #expect(try folder.text(of: "nodes/a/node.key") == key)
        #expect(try folder.text(of: "nodes/a/node.pem") != certificate)
        let after = try await CommandRun("certificate", "show", "\(nodes)/a")
        #expect(after.text.contains("ok    \(nodes)/a/node.pem"), "\(after.text)")
    }

    @Test("Renewal keeps the other authorities that a node trusts")
    func keepsABundle() async throws {
        _ = try await (makeAuthority(), makeNodes())
        let path = "\(nodes)/a/authority.pem"
        let bundle = try "Another authority\n" + String(contentsOfFile: path, encoding: .utf8)
        try bundle.write(toFile: path, atomically: true, encoding: .utf8)
        #expect(try await makeNodes("--renew").status == .code(0))
        #expect(try folder.text(of: "nodes/a/authority.pem") == bundle)
    }

    @Test("The certificate command rejects a missing or foreign authority, a bad name and a bad term")
    func badAuthorityNameOrTermIsRejected() async throws {
        let without = try await makeNodes()
        #expect(without.status == .code(1) && without.text.contains("There is no authority in \(authority)"))
        _ = try await makeAuthority()
        let other = try await CommandRun(
            "certificate", "node", "--cluster", "other", "--name", "a", "--authority", authority, "--out", nodes)
        #expect(other.status == .code(1) && other.text.contains("is that of cluster \"shop\""))
        let long = try await makeNodes("--days", "36500")
        #expect(long.status == .code(1) && long.text.contains("fewer --days"))
        for name in ["..", "a/b", ""] {
            #expect(try await makeNodes("--name", name).status == .code(64))
        }
        #expect(try await makeNodes("--days", "0").status == .code(64))
    }

    @Test("A missing, expired or not yet valid certificate is reported")
    func unusableCertificateIsReported() async throws {
        let nothing = try await CommandRun("certificate", "show", "\(folder.path)/nothing")
        #expect(
            nothing.status == .code(1) && nothing.text.contains("bad   \(folder.path)/nothing cannot be opened"))
        _ = try await makeAuthority()
        _ = try await makeNodes()
        let path = "\(nodes)/a/node.pem"
        let now = try CertificateReport(at: path)
        #expect(Finding.certificate(at: path, now: now.validUntil + 1).fact.contains("was valid until"))
        #expect(Finding.certificate(at: path, now: now.validFrom - 1).grade == .bad)
    }

    @Test("The commands work on a host whose openssl.cnf allows only algorithms that the host lacks")
    func hostConfiguration() async throws {
        let path = "\(folder.path)/openssl.cnf"
        try "openssl_conf=start\n[start]\nalg_section=algorithms\n[algorithms]\ndefault_properties=fips=yes\n"
            .write(toFile: path, atomically: false, encoding: .utf8)
        let command = try ["OPENSSL_CONF=\(path)", ExecutableFolder.path(of: "lockstep"), "certificate"]
        for arguments in [
            ["authority", "--cluster", "shop", "--out", authority],
            ["node", "--cluster", "shop", "--name", "a", "--authority", authority, "--out", nodes],
            ["show", "\(nodes)/a/node.pem"],
        ] {
            let run = try await ChildProcess("/usr/bin/env", command + arguments).finish(within: processTimeout)
            #expect(run.status == .code(0), "\(run.lines)")
        }
    }

    private func makeAuthority() async throws -> CommandRun {
        try await CommandRun("certificate", "authority", "--cluster", "shop", "--out", authority)
    }

    private func makeNodes(_ more: String...) async throws -> CommandRun {
        try await CommandRun(
            ["certificate", "node", "--cluster", "shop", "--name", "a", "--authority", authority, "--out", nodes]
                + more)
    }
}

extension TemporaryFolder {
    fileprivate func text(of name: String) throws -> String {
        try String(contentsOfFile: "\(path)/\(name)", encoding: .utf8)
    }

    fileprivate func mode(of name: String) -> mode_t {
        var status = stat()
        return stat("\(path)/\(name)", &status) == 0 ? status.st_mode & 0o777 : 0
    }
}

#if TLS
    import Foundation
    import Lockstep
    import LockstepCertificates
    import Logging
    import Testing

    @testable import LockstepNetwork

    @Suite("Certificates that exist already")
    final class ExistingCertificateTests: Sendable {
        private let node = NodeIdentity(cluster: "shop", name: "a")
        private let root = FileManager.default.temporaryDirectory.appending(path: "lockstep-\(UUID().uuidString)").path

        deinit {
            // A folder that stays behind does not fail the test.
            try? FileManager.default.removeItem(atPath: root)
        }

        @Test(
            "A node starts with an existing certificate",
            arguments: ["lockstep", "openssl-ec", "openssl-rsa-pss"])
        func nodeStarts(fixture: String) throws {
            let folder = try copy(fixture)
            let credentials = try load(node, from: folder)
            #expect(credentials.own.identities == [node])
        }

        @Test("Existing certificates show their cluster, node and validity")
        func certificatesAreRead() throws {
            let folder = try copy("lockstep")
            let authority = try CertificateReport(at: "\(folder)/authority.pem")
            #expect(authority.isAuthority && authority.cluster == "shop" && authority.nodes.isEmpty)
            let report = try CertificateReport(at: "\(folder)/node.pem")
            #expect(!report.isAuthority && report.cluster == nil && report.nodes == [node])
            #expect(report.validFrom == 1_798_671_369 && report.validUntil == 4_943_634_969)
        }

        @Test("An existing authority renews a node, which keeps its key", arguments: ["lockstep", "openssl-ec"])
        func existingAuthorityRenews(fixture: String) throws {
            let folder = try copy(fixture)
            let keptFiles = ["node.key", "authority.pem"].map { CredentialFile("\(folder)/\($0)") }
            let before = try keptFiles.map { try $0.read() }
            let term = CertificateTerm.range(days: 60)

            try CertificateAuthority(in: folder).renewNode(node, in: folder, valid: term)

            #expect(try load(node, from: folder).validUntil == term.upperBound)
            #expect(try keptFiles.map { try $0.read() } == before)
        }

        @Test("An existing authority signs a new node", arguments: ["lockstep", "openssl-ec"])
        func existingAuthoritySigns(fixture: String) throws {
            let folder = try copy(fixture)
            let newcomer = NodeIdentity(cluster: "shop", name: "b")

            try CertificateAuthority(in: folder)
                .makeNode(newcomer, in: "\(folder)/b", valid: CertificateTerm.range(days: 60))

            #expect(try load(newcomer, from: "\(folder)/b").own.identities == [newcomer])
            let copied = try CredentialFile("\(folder)/b/authority.pem").read()
            #expect(try copied == CredentialFile("\(folder)/authority.pem").read())
        }

        @Test("A new node trusts all certificates of its authority's file")
        func wholeBundleIsCopied() throws {
            let folder = try copy("lockstep")
            let term = CertificateTerm.range(days: 60)
            try CertificateAuthority(of: "shop", valid: term).write(to: "\(folder)/former")
            let file = CredentialFile("\(folder)/authority.pem")
            let bundle = try file.read() + CredentialFile("\(folder)/former/authority.pem").read()
            try file.write(bundle, isReplacing: true)

            try CertificateAuthority(in: folder).makeNode(node, in: "\(folder)/b", valid: term)

            #expect(try CredentialFile("\(folder)/b/authority.pem").read() == bundle)
        }

        @Test("An authority with the key of another certificate is refused")
        func foreignKeyIsRefused() throws {
            let folder = try copy("lockstep")
            let nodeKey = try CredentialFile("\(folder)/node.key").read()
            try CredentialFile("\(folder)/authority.key").write(nodeKey, isReplacing: true)
            let error = #expect(throws: CertificateProblem.self) { try CertificateAuthority(in: folder) }
            #expect(error?.description.contains("is not the key of") == true)
        }

        @Test("A certificate with an RSA-PSS signature shows its node")
        func rsaPSSCertificateIsRead() throws {
            let folder = try copy("openssl-rsa-pss")
            #expect(try CertificateReport(at: "\(folder)/node.pem").nodes == [node])
        }

        /// Copies a folder of `Fixtures`, and returns the copy's path.
        private func copy(_ fixture: String) throws -> String {
            let source = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures/\(fixture)")
            try FileManager.default.copyItem(atPath: source.path, toPath: root)
            // Git does not keep this mode, and a node refuses a key that others can read.
            try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: "\(root)/node.key")
            return root
        }

        /// Reads a folder as a node does when it starts, which includes a TLS handshake in which both ends verify the certificate.
        private func load(_ node: NodeIdentity, from folder: String) throws -> TLSCredentials {
            try TLSCredentials(FabricChoice.Certificate.Files(in: folder), of: node, logger: Logger(label: "test"))
        }
    }
#endif

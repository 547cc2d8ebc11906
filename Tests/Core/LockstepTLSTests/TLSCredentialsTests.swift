#if TLS
    import Foundation
    import Glibc
    import Logging
    import Testing

    @testable import Lockstep
    @testable import LockstepFixtures
    @testable import LockstepNetwork

    @Suite("TLS credentials")
    struct TLSCredentialsTests {
        private let certificates: TestCertificates
        private let node = NodeIdentity(cluster: "shop", name: "a")

        init() throws { certificates = try TestCertificates() }

        @Test("Credentials load from files, with a warning if they expire soon")
        func isReadFromAFolder() throws {
            let log = LogLines()
            let credentials = try TLSCredentials(certificates.files("a", until: 9), of: node, logger: log.logger)
            #expect(credentials.own.identities == [node])
            // It is valid for less than a month.
            #expect(log.lines.contains { $0.contains("ends soon") })
        }

        @Test("The error for a missing credential file says how to create it")
        func isMissed() throws {
            for path in [\FabricChoice.Certificate.Files.certificate, \.key, \.authority] {
                let files = try certificates.files("a")
                try FileManager.default.removeItem(atPath: files[keyPath: path])
                expectObjection(
                    to: files, "\(files[keyPath: path]) does not exist. Make a folder", "lockstep certificate node")
            }
        }

        @Test("A private key that other users can access is rejected", arguments: [0o640, 0o604, 0o660] as [mode_t])
        func mayBeKnownToOthers(mode: mode_t) throws {
            let files = try certificates.files("a")
            #expect(chmod(files.key, mode) == 0)
            expectObjection(to: files, "chmod 600 \(files.key)")
        }

        @Test("A file that holds no certificate or key is rejected")
        func isSomethingElse() throws {
            let objections: [(KeyPath<FabricChoice.Certificate.Files, String>, String)] = [
                (\.certificate, "not a certificate"), (\.authority, "not a certificate"), (\.key, "not a private key"),
            ]
            for (path, words) in objections {
                let files = try certificates.files("a")
                for text in ["", "shop", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
                    try Data(text.utf8).write(to: URL(filePath: files[keyPath: path]))
                    expectObjection(to: files, files[keyPath: path], words)
                }
            }
        }

        @Test("A folder is rejected as a certificate file")
        func isAFolder() throws {
            let files = try certificates.files("a")
            let folder = FabricChoice.Certificate.Files(
                certificate: certificates.folder, key: files.key, authority: files.authority)
            expectObjection(to: folder, "is not a file")
        }

        @Test("The key of another certificate is rejected")
        func hasAKeyOfAnotherCertificate() throws {
            let files = try certificates.files("a")
            let others = try certificates.files("a")
            let mixed = FabricChoice.Certificate.Files(
                certificate: files.certificate, key: others.key, authority: files.authority)
            expectObjection(to: mixed, "\(others.key) is not the key of \(files.certificate)")
        }

        @Test("A certificate that the authority did not sign is rejected")
        func isNotSignedByTheAuthority() throws {
            let foreign = try TestCertificates()
            let files = try certificates.files("a")
            let others = try foreign.files("a")
            let mixed = FabricChoice.Certificate.Files(
                certificate: files.certificate, key: files.key, authority: others.authority)
            expectObjection(to: mixed, "cannot be verified with the authority in \(others.authority)")
        }

        @Test("Credentials end with the authority that has signed them, and not with another one in the file")
        func endsWithItsIssuer() throws {
            let files = try certificates.files("a", until: 20)
            let other = try TestCertificates(of: "other", days: 30)
            let bundle = try [files, other.files("a")].map { try String(contentsOfFile: $0.authority, encoding: .utf8) }
            try bundle.joined().write(toFile: files.authority, atomically: true, encoding: .utf8)
            #expect(
                try TLSCredentials(reading: files, of: node).validUntil == TestCertificates.now + 10
                    * TestCertificates.day)
        }

        @Test("An expired or not yet valid certificate is rejected")
        func isNotValidNow() throws {
            expectObjection(to: try certificates.files("a", from: -3, until: -2), "was valid until 20", "--renew")
            expectObjection(to: try certificates.files("a", from: 2, until: 3), "is valid from 20", "clock")
        }

        @Test("A certificate for another node or cluster is rejected")
        func isForAnotherNode() throws {
            for other in [NodeIdentity(cluster: "shop", name: "b"), NodeIdentity(cluster: "other", name: "a")] {
                expectObjection(to: try certificates.files("a", for: other), other.uri, node.uri)
            }
        }

        @Test("Credentials are in /etc/lockstep unless a folder is given")
        func isInAFolderOfTheHostUnlessItIsNamed() {
            #expect(FabricChoice.Certificate.ofThisHost.files(of: node).certificate == "/etc/lockstep/shop/a/node.pem")
            #expect(FabricChoice.Certificate.folder("/x").files(of: node).key == "/x/node.key")
        }

        @Test("Joining without credentials throws `invalidConfiguration`")
        func endsTheJoinOfANodeThatLacksIt() async throws {
            var configuration = NodeConfiguration(cluster: "shop", name: "a", expecting: 1)
            configuration.fabric = .tcp(.tls(.folder("/nowhere")))
            configuration.listen = "127.0.0.1:0"
            configuration.seeds = ["127.0.0.1:7400"]
            let error = await #expect(throws: LockstepError.self) { try await Node.join(configuration) }
            #expect(error?.code == .invalidConfiguration)
            #expect(error?.message.contains("/nowhere/authority.pem does not exist") == true)
        }

        private func expectObjection(
            to files: FabricChoice.Certificate.Files, _ words: String..., at place: SourceLocation = #_sourceLocation
        ) {
            let log = LogLines()
            let error = #expect(throws: LockstepError.self, sourceLocation: place) {
                try TLSCredentials(files, of: node, logger: log.logger)
            }
            #expect(error?.code == .invalidConfiguration, sourceLocation: place)
            for word in words {
                #expect(error?.message.contains(word) == true, "\(error?.message ?? "")", sourceLocation: place)
            }
        }
    }

    @Suite("Node identities in certificates")
    struct NodeIdentityTests {
        @Test("A node identity is a URI of the cluster and the node name")
        func isAURI() {
            let node = NodeIdentity(cluster: "shop.eu", name: "a_1-b")
            #expect(node.uri == "lockstep://shop.eu/a_1-b")
            #expect(NodeIdentity(uri: node.uri) == node)
        }

        @Test(
            "A malformed identity URI is rejected",
            arguments: [
                "", "lockstep://", "lockstep://shop", "lockstep:///a", "lockstep://shop/", "lockstep://shop/a/b",
            ])
        func isNothingElse(uri: String) { #expect(NodeIdentity(uri: uri) == nil) }
    }
#endif

import ArgumentParser
import Glibc
import Lockstep
import LockstepCertificates
import LockstepConsole

/// Prints the subjects and expiry dates of certificates.
struct ShowCertificateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Print the owner and the expiry date of certificates.",
        discussion: """
            A line begins with "ok" if the certificate is valid, with "note" if it expires within 30 days, and with \
            "bad" if it cannot be used. The exit code is 1 if any certificate is bad.
            """
    )

    @Argument(help: "Certificate files in PEM format, or folders that contain node.pem or authority.pem.")
    var paths: [String]

    func run() throws {
        let findings = paths.flatMap(Self.certificates).map { Finding.certificate(at: $0, now: time(nil)) }
        for finding in findings { Terminal.write(finding.text) }
        if findings.contains(where: { $0.grade == .bad }) { throw ProgramExit.failure }
    }

    /// Returns the certificates in a folder; `path` itself if it is not a folder, or has no certificate.
    private static func certificates(_ path: String) -> [String] {
        let files = ["node.pem", "authority.pem"].map { "\(path)/\($0)" }.filter { CredentialFile($0).exists }
        return files.isEmpty ? [path] : files
    }
}

extension Finding {
    private static let noticeDays = 30

    static func certificate(at path: String, now: Int) -> Finding {
        do {
            return certificate(try CertificateReport(at: path), at: path, now: now)
        } catch {
            return .bad("\(error)", fix: "Name a certificate, or a folder that lockstep certificate has made.")
        }
    }

    private static func certificate(_ report: CertificateReport, at path: String, now: Int) -> Finding {
        let owner =
            report.isAuthority
            ? "authority\(report.cluster.map { " of cluster \"\($0)\"" } ?? "")"
            : report.nodes.map { "node \"\($0.name)\" of cluster \"\($0.cluster)\"" }.joined(separator: ", ")
        let days = (report.validUntil - now) / CertificateTerm.secondsADay
        let fix =
            report.isAuthority
            ? "Create a new authority. Keep both in each node's authority.pem until all nodes have new certificates."
            : "Renew the certificate with `lockstep certificate node --renew`."
        let fact = "\(path): \(owner), "
        if owner.isEmpty {
            return .bad(
                "\(path): for no node of Lockstep.", fix: "Name a certificate that lockstep certificate has made.")
        }
        if report.validUntil < now {
            return .bad("\(fact)was valid until \(utcText(report.validUntil)).", fix: fix)
        }
        if report.validFrom > now {
            return .bad(
                "\(fact)is valid from \(utcText(report.validFrom)) on.", fix: "Check the clock of this host.")
        }
        let sentence = "\(fact)valid until \(utcText(report.validUntil)), \(days) days."
        return days < noticeDays ? .warning(sentence, fix: fix) : .good(sentence)
    }
}

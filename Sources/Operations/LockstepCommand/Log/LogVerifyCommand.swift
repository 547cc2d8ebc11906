import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole
import LockstepLog

/// Checks data directories, and changes nothing.
struct LogVerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check data directories or backups for damage, and compare their histories.",
        discussion: """
            The command only reads, so the nodes may be running. It exits with the highest code that applies:

              0   everything is intact
              1   a directory or a key cannot be read, or a backup is unfinished
              2   a file is damaged
              3   two directories have different histories of a group
              4   with --keys: a history is not signed, or differs from its signatures
            """
    )

    @Argument(help: "The data directories or backups to check.")
    var directories: [String]

    @Option(parsing: .upToNextOption, help: "Files of public keys, one per line, to check the signatures with.")
    var keys: [String] = []

    @Option(help: "Check only this group. Every directory must contain it.")
    var group: String?

    private enum Grade: Int32 { case intact, unreadable, damaged, different, untrusted }

    private typealias Line = (grade: Grade, text: String)

    func run() throws {
        let texts = try keys.flatMap { try CredentialFile($0).read().split(whereSeparator: \.isNewline) }
        let verifiers = try texts.map { try VerifierKey(String($0)) }
        var worst = Grade.intact.rawValue
        var readable = [String]()
        func report(_ check: () throws -> [Line]) -> Bool {
            let lines = catching { try LogCommand.retrying(check) { !$0.contains { $0.grade == .damaged } } }
            for line in lines {
                Terminal.writeLine("\(line.grade == .intact ? "ok " : "bad")   \(line.text)")
                worst = max(worst, line.grade.rawValue)
            }
            return !lines.contains { $0.grade == .unreadable || $0.grade == .damaged }
        }
        for path in directories where report({ try check(path, verifiers) }) {
            for other in readable { _ = report { try compare(other, path) } }
            readable.append(path)
        }
        if worst != 0 { throw ProgramExit(code: worst) }
    }

    private func catching(_ check: () throws -> [Line]) -> [Line] {
        do { return try check() } catch {
            if case LogError.damaged = error { return [(.damaged, "\(error)")] }
            return [(error is SignatureError ? .untrusted : .unreadable, "\(error)")]
        }
    }

    private func groups(in store: LogStore) -> [String] { group.map { [$0] } ?? store.manifest.groups.keys.sorted() }

    private func check(_ path: String, _ verifiers: [VerifierKey]) throws -> [Line] {
        let store = try LogStore.open(LocalDisk(path), .read)
        var lines: [Line] = store.damagedManifests.map {
            (.damaged, "\(LogError.damaged("\(path)/\($0)", "the node repairs it from the other copy"))")
        }
        for name in groups(in: store) {
            lines += catching { try check(name, in: store, verifiers) }.map { ($0, "\(path), \"\(name)\": \($1)") }
        }
        return lines.isEmpty ? [(.unreadable, "\(LogError.empty(path))")] : lines
    }

    private func check(_ name: String, in store: LogStore, _ verifiers: [VerifierKey]) throws -> [Line] {
        guard store.manifest.groups[name] != nil else { return [(.unreadable, "There is no such group.")] }
        let reader = store.reader(of: name)
        let damage = try reader.findDamage()
        guard damage.isEmpty else { return damage.map { (.damaged, "\($0)") } }
        var text = "\(reader.history.versionsText) are intact"
        if !keys.isEmpty {
            let head = try reader.verifySignatures(of: name, with: verifiers)
            text += ", and signed up to version \(head.position.version)"
            for versions in head.unattested {
                text +=
                    "\nnote  The node found versions \(versions.lowerBound) to \(versions.upperBound) unsigned at a start, and cannot vouch for them."
            }
        }
        return [(.intact, text)]
    }

    /// Compares two logs at the end of their last common term. Later entries are void in one log, or have not arrived.
    private func compare(_ path: String, _ otherPath: String) throws -> [Line] {
        let stores = try (LogCommand.open(path), LogCommand.open(otherPath))
        return try groups(in: stores.0).compactMap { name -> Line? in
            let one = stores.0.reader(of: name)
            let other = stores.1.reader(of: name)
            let origins = Set([one, other].map(\.history.stored.vote.origin))
            let subject = "\(path) and \(otherPath), \"\(name)\":"
            guard !origins.contains(0) else { return nil }
            guard origins.count == 1 else { return (.different, "\(subject) the histories have different origins") }
            let index = one.history.outline.commonPrefix(with: other.history.outline)
            guard index > 0, let position = try one.position(atIndex: index),
                let second = try other.position(atIndex: index)
            else { return (.intact, "\(subject) not compared, since they keep no common version") }
            return position == second
                ? (.intact, "\(subject) the chains agree up to version \(position.version)")
                : (.different, "\(subject) the chains differ at or before version \(position.version)")
        }
    }
}

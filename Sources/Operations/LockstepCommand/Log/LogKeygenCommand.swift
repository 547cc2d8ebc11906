import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole
import LockstepLog

/// Makes the keys for a signed history.
struct LogKeygenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keygen", abstract: "Create the Ed25519 key pair with which a node signs its history.")

    @Option(help: "The name of the key, for example the name of its node.")
    var name: String

    @Option(help: "The folder to write NAME.key and NAME.pub to.")
    var out: String

    func validate() throws { try ValidationError.check(nodeName: name) }

    func run() throws {
        let key = SignerKey(name: name)
        let path = "\(out)/\(name)"
        try CredentialFile.makeFolder(out)
        try CredentialFile("\(path).key").write(key.text + "\n", isSecret: true)
        try CredentialFile("\(path).pub").write(key.verifier.text + "\n")
        Terminal.writeLine(
            """
            \(path).key  the private key, for `GroupOptions.signing`: keep it secret, and outside the data directory
            \(path).pub  the public key, for `lockstep log verify --keys`
            """)
    }
}

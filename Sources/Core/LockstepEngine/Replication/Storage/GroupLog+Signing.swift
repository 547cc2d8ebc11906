import LockstepLog
import Synchronization

extension GroupOptions.HistorySigning {
    /// Reads the keys, and checks the intact part of a stored history against its signatures. It blocks.
    func signer(of group: GroupID, resuming reader: inout HistoryReader, in store: LogStore) throws -> HistorySigner {
        var signer = try signer(of: group)
        do {
            try signer.resume(
                &reader, of: store.reader(of: group.name).history, adoptsUnsigned: adoptsUnsignedHistory)
        } catch let error as SignatureError {
            throw LockstepError(
                .storageFailed,
                """
                The history of "\(group)" in "\(store.disk.path)" cannot be trusted. \(error) Nothing was changed. Move the directory \
                away, and start with an empty one or a backup. If only `signing` has changed, see its `formerKeys` and \
                `adoptsUnsignedHistory`.
                """, cause: error)
        }
        return signer
    }

    private func signer(of group: GroupID) throws -> HistorySigner {
        let file = KeyFile(
            path: keyFile, sizes: 1...1024, title: "The signing key",
            remedy: "Name a key from `lockstep log keygen`.")
        guard let bytes = try file.readIfThere() else { throw file.problem("does not exist. \(file.remedy)") }
        do {
            return try HistorySigner(
                group: group.name, key: SignerKey(String(decoding: bytes, as: UTF8.self)),
                trusting: formerKeys.map { try VerifierKey($0) })
        } catch {
            throw LockstepError(
                .invalidConfiguration, "\"\(group)\" cannot be signed with \"\(keyFile)\". \(error)",
                cause: error)
        }
    }
}

extension GroupLog {
    /// Signs the entries that have run once a second, until the log ends. A failure ends the node.
    package func startSigning() {
        guard signer != nil else { return }
        Task { [weak self] in
            while await sleepUnlessCancelled(for: .seconds(1)), let self, node.ending == nil {
                await sign(within: .seconds(3600))
            }
        }
    }

    /// Signs the entries that have run, on a thread of its own.
    func sign(within timeout: Duration) async {
        guard let signer, node.ending == nil else { return }
        let reader = reader
        let former = reader.history
        let index = min(reader.history.end.index, applied.load(ordering: .relaxed))
        let signedIndex = former.signedHead?.position.index ?? 0
        guard index > signedIndex else { return }
        do {
            try await NodeLog.read(within: timeout) { [self] in
                let notes = try signer.sign(upTo: index, in: reader)
                let add: @Sendable (inout GroupHistory) -> Void = { history in
                    // The log may have been cut or replaced meanwhile.
                    guard history.signedHead == former.signedHead,
                        history.outline.commonPrefix(with: former.outline) >= index
                    else { return }
                    history.add(notes)
                }
                try node.wait(for: (group.name, add))
            }
        } catch {
            node.fail(LockstepError(storage: error))
        }
    }
}

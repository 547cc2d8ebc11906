extension GroupOptions {
    /// The keys with which a node signs the history of a durable group: about once a second, at each snapshot, and when it leaves.
    ///
    /// `lockstep log verify --keys` checks a data directory with the public keys alone. A node refuses to host a group whose last
    /// snapshot, or the entries after it, differ from their signatures.
    public struct HistorySigning: Sendable, Hashable {
        /// The path of the node's private key, from `lockstep log keygen`. Keep it outside the data directory.
        public var keyFile: String
        /// Other public keys that may have signed the stored history, each as the line of a `.pub` file: the node's former key, or
        /// that of the node whose backup was restored.
        public var formerKeys: [String] = []
        /// True to begin signing a group that already has an unsigned history. Set it for one start only: a history whose signatures
        /// were removed looks the same.
        public var adoptsUnsignedHistory = false

        /// Creates the settings for a private key.
        public init(keyFile: String) { self.keyFile = keyFile }
    }
}

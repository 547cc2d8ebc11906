/// The memory of a peer whose link is negotiated: both sides exchange endpoints over an existing connection.
package protocol AgreedMemory: RemoteMemory {
    /// The connection details to send to the peer.
    var offer: [UInt8] { get }

    /// Connects to the peer, which has told this. From here on it may write.
    func connect(to offer: [UInt8]) throws(FabricError)

    /// Tests each channel with a harmless write. Call it after the peer has connected, and before opening a link.
    func probe() throws(FabricError)

    /// Stops all sending and receiving.
    func fence()

    /// True when all of that has arrived. Throws when it never will.
    func isProbed() throws(FabricError) -> Bool
}

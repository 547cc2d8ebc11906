import Lockstep

/// The connections of one loop: `Channels`, or the network of a simulation. `Channels` documents the requirements.
protocol Transport: AnyObject {
    var wake: PollWake { get }

    func open(to address: ChannelAddress) -> UInt64?
    func hasRoom(_ channel: UInt64) -> Bool
    func send(_ bytes: [UInt8], with descriptor: Descriptor?, on channel: UInt64)
    func close(_ channel: UInt64)
    func takeEvents(waitingUntil deadline: Int64?) -> [(channel: UInt64, event: Channels.Event)]
}

extension Channels: Transport {}

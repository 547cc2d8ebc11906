import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("Mesh events during the rendezvous")
struct RendezvousControlTests {
    @Test("The rendezvous records a peer that disconnects as failed")
    func disconnectedPeerCountsAsFailed() throws {
        let control = try RendezvousControl()
        let region = SharedMemoryRegion.fresh()
        let peerMemory = try SharedPeerMemory(descriptor: region.descriptor, size: SharedMemoryRegion.testSize)
        let node = MeshNode(name: "a", incarnation: 7, process: 1, regionSize: SharedMemoryRegion.testSize)
        control.note(.connected(node, peerMemory, because: ""))
        #expect(control.connected == [7] && control.failures.isEmpty)
        control.note(.disconnected(7, .died))
        #expect(control.connected.isEmpty && Array(control.failures.keys) == [7])
        control.forgetFailures()
        #expect(control.failures.isEmpty)
        control.wake.close()
    }
}

import Synchronization

/// Wakes a parked thread of the fabric from any other of its own process.
package struct FabricWaker: Sendable {
    let parked: FutexWord
    let word: FutexWord
    let channel: FabricChannel
    /// Keeps the words mapped.
    let region: SharedMemoryRegion

    /// Marks the channel as awake. Its thread may sleep on while another thread runs its loop.
    package func noteAwake() { parked.store(0) }

    /// Marks the channel as asleep again. The caller must check for work once more afterwards.
    package func noteAsleep() {
        parked.store(1)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
    }

    /// Wakes the thread. Call it after storing the work that the thread is to find.
    package func wake() {
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        guard parked.value != 0 else { return }
        word.raise()
        if region.existingSockets(of: channel)?.wakeSleeper() != true { word.wake() }
    }
}

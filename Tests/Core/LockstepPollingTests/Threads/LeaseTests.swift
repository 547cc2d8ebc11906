import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("Leases")
struct LeaseTests {
    @Test("A lease holds before its end time")
    func lastsUntilItsEnd() {
        let lease = Lease()
        #expect(!lease.holds)
        _ = lease.set(until: now() + 60_000_000_000)
        #expect(lease.holds && lease.age == 0)
        _ = lease.set(until: .max)
        #expect(lease.holds && lease.age == 0)
    }

    @Test("An expired lease ages from its end time")
    func agesFromItsEnd() {
        let lease = Lease()
        let end = now() - 5_000_000_000
        _ = lease.set(until: end)
        #expect(!lease.holds && lease.age >= 5_000_000_000)
        // Giving up an expired lease does not reset its age.
        _ = lease.set(until: .min)
        _ = lease.set(until: .min)
        #expect(lease.age >= 5_000_000_000)
    }

    /// The others may continue without a member that has wedged its view, despite their earlier promises.
    @Test("A lease that is given up ages from that moment")
    func agesFromWhenItIsGivenUp() {
        let lease = Lease()
        _ = lease.set(until: now() + 60_000_000_000)
        let before = now()
        _ = lease.set(until: .min)
        let age = lease.age
        #expect(!lease.holds && age >= 0 && age <= now() - before)
    }
}

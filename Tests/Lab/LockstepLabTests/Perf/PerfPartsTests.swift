import LockstepConsole
import Testing

@testable import LockstepBench
@testable import LockstepFleet

@Suite("The schedule of perf multicast")
struct MulticastPlanTests {
    @Test("The multicast rounds add up to the requested time")
    func theRoundsTakeTheWholeTime() {
        let slices = MulticastPlan(seconds: 10).slices(round: 1)
        #expect(slices.multicast * Int64(MulticastPlan.rounds) == 10_000_000_000)
        #expect(slices.bareRing == slices.multicast / 2)
        #expect(slices.bareWake == slices.multicast / 5)
        #expect(slices.latency == slices.multicast / 5)
        #expect(MulticastPlan(seconds: 10).slices(round: 0).multicast == slices.multicast / 5)
    }

    @Test("Every phase of a very short measurement lasts over a millisecond")
    func noPartIsTooShortToMeasure() {
        let slices = MulticastPlan(seconds: 0.000_001).slices(round: 0)
        for part in [slices.bareRing, slices.multicast, slices.bareWake, slices.latency] { #expect(part > 1_000_000) }
    }
}

@Suite("The setup of perf multicast")
struct MulticastSetupTests {
    private func setup(size: Int, ringBytes: Int = 1 << 20) -> MulticastSetup {
        MulticastSetup(
            members: 3, senders: 2, size: size, seconds: 1, groups: 4, order: .none, ringBytes: ringBytes
        )
    }

    @Test("A batch takes at most a quarter of the ring", arguments: [0, 8, 100, 1 << 18 - 16])
    func aBatchIsAQuarterOfTheRing(size: Int) {
        let setup = setup(size: size)
        #expect(setup.batch >= 1)
        #expect(setup.batch == 1 || setup.batch * (size + 16) <= 1 << 18)
        #expect(setup.markSize != size)
    }

    @Test(
        "The default ring shrinks as the number of senders grows",
        arguments: [(1, 8), (2, 4), (3, 2), (4, 2), (5, 1), (64, 1)])
    func sendersShareTheCaches(senders: Int, mebibytes: Int) {
        #expect(MulticastSetup.ringBytes(senders: senders) == mebibytes << 20)
    }

    @Test("The region grows to hold large rings")
    func theRegionHoldsEverything() {
        #expect(setup(size: 8, ringBytes: 1 << 30).regionBytes > 2 << 30)
    }

    @Test("The sender count is 'all', 'one' or a number")
    func sendersAreAllOneOrANumber() {
        #expect(SenderCount(argument: "all")?.count(of: 5) == 5)
        #expect(SenderCount(argument: "one")?.count(of: 5) == 1)
        #expect(SenderCount(argument: "3")?.count(of: 5) == 3)
        #expect(SenderCount(argument: "some") == nil)
    }
}

@Suite("Process memory")
struct ProcessMemoryTests {
    @Test("Memory use is parsed from the kernel's process status")
    func readsTheLinesOfTheKernel() {
        let status = "Name:\tlockstep\nVmRSS:\t    2048 kB\nRssAnon:\t 100 kB\nRssFile:\t 900 kB\nRssShmem:\t 28 kB\n"
        let memory = ProcessMemory(status: status)
        #expect(memory.residentBytes == 2048 * 1024)
        #expect(memory.ownBytes == 128 * 1024)
        #expect(ProcessMemory.now.residentBytes > 1 << 20)
    }
}

@Suite("JSON output")
struct JSONObjectTests {
    @Test("A JSON value is printed on one line, with escapes and sorted keys")
    func writesEveryKindOfValue() throws {
        let value: JSONObject = ["c": "say \"no\"\n", "a": 1, "b": 2.5, "d": [true, nil], "e": Double.nan]
        #expect(try value.line() == #"{"a":1,"b":2.5,"c":"say \"no\"\n","d":[true,null],"e":"nan"}"#)
    }
}

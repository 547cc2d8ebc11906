import LockstepConsole
import Testing

@testable import LockstepDemo
@testable import LockstepProcessCluster

@Suite("The latency histogram")
struct LatencyHistogramTests {
    @Test("A histogram bucket's limit is within 1/32 of its values")
    func bucketsAreNarrowAndInOrder() {
        var previous = -1
        for value in (0..<200).map(UInt64.init) + [1_000, 65_535, 1_000_000, 1 << 40, .max] {
            let bucket = LatencyHistogram.bucket(of: value)
            #expect(bucket >= previous)
            previous = bucket
            let limit = LatencyHistogram.limit(of: bucket)
            #expect(limit >= value && limit - value <= value / 32)
        }
    }

    @Test("A histogram reports percentiles within the precision of its buckets")
    func percentilesAreNearTheTruth() {
        var histogram = LatencyHistogram()
        #expect(histogram.percentile(0.5) == 0)
        for value in 1...10_000 { histogram.record(UInt64(value)) }
        #expect((5_000...5_160).contains(histogram.percentile(0.5)))
        #expect((9_900...10_000).contains(histogram.percentile(0.99)))
        #expect(histogram.percentile(1) == 10_000)
        #expect(histogram.max == 10_000)
    }
}

@Suite("Demo messages")
struct DemoMessageTests {
    @Test("A demo message survives a round trip through its text line")
    func survivesBeingWrittenAndRead() {
        let progress = DemoProgress(nanoseconds: 1, calls: 2, updates: 3, view: 4, members: 5)
        #expect(DemoMessage(DemoMessage.progress(progress).line) == .progress(progress))
        var result = DemoResult()
        result.hash = .max
        result.p99 = 12_345
        #expect(DemoMessage(DemoMessage.result(result).line) == .result(result))
    }

    @Test(
        "A log line or a malformed line is not parsed as a demo message",
        arguments: [
            "", "warning: slow", "#lockstep-demo", "#lockstep-demo progress ns=1", "#lockstep-demo dance a=1",
        ])
    func leavesOtherLinesToTheLog(line: String) {
        #expect(DemoMessage(line) == nil)
    }
}

@Suite("The demo's comparison of replicas")
struct ComparisonTests {
    private func results(_ states: [(updates: UInt64, hash: UInt64)]) -> Comparison {
        let names = (0..<states.count).map(DemoWatch.name)
        return Comparison(
            zip(names, states).map { name, state in
                var result = DemoResult()
                result.updates = state.updates
                result.hash = state.hash
                return (name, result)
            }
        )
    }

    @Test("Equal replicas are reported with their update count and hash")
    func praisesEqualCopies() {
        let sentences = results([(1_234, 255), (1_234, 255), (1_234, 255)]).sentences(outOf: 3)
        #expect(sentences == ["All three copies are equal: 1,234 updates, hash 00000000000000ff."])
    }

    @Test("Replicas that differ are listed one by one")
    func differingReplicasAreListed() {
        let comparison = results([(10, 1), (10, 2)])
        #expect(!comparison.isEqual)
        #expect(comparison.sentences(outOf: 2).last == "    bravo: 10 updates, hash 0000000000000002")
    }

    @Test("The comparison says when only some replicas are left")
    func countsThoseThatAreLeft() {
        let sentences = results([(10, 1), (10, 1)]).sentences(outOf: 3)
        #expect(sentences.first?.hasPrefix("The two copies that are left are equal") == true)
    }

    @Test("Replicas without updates do not count as equal")
    func isNotContentWithNothing() {
        #expect(!results([(0, 1), (0, 1)]).isEqual)
        #expect(!results([]).isEqual)
    }
}

@Suite("The demo's display")
struct DemoPictureTests {
    private func picture(members: Int) -> DemoPicture {
        let cells = (0..<members).map { number in
            let progress = DemoProgress(nanoseconds: 2_500_000_000, calls: 9, updates: 12_345)
            return DemoPicture.Cell(
                name: DemoWatch.name(number), process: 4_711, progress: progress, rates: [1, 2, 4]
            )
        }
        return DemoPicture(members: cells, seconds: 5)
    }

    @Test("The demo's display fits the terminal", arguments: [1, 3, 10, 64], [(80, 24), (200, 60), (40, 10)])
    func fitsTheTerminal(members: Int, size: (Int, Int)) {
        let lines = picture(members: members).lines(in: (columns: size.0, rows: size.1))
        #expect(lines.count < size.1)
        for line in lines { #expect(visibleLength(line) <= size.0, "\(line)") }
    }

    @Test("Bars and sparklines are drawn to scale")
    func drawsBarsAndSparks() {
        #expect(DemoPicture.bar(0.5, 4) == "██  ")
        #expect(DemoPicture.bar(1, 4) == "████")
        #expect(DemoPicture.sparks([0, 4, 8], scale: 8, 4) == "▁▅█ ")
    }

    /// Returns the length of a line without its colour codes.
    private func visibleLength(_ line: String) -> Int {
        var isVisible = true
        return line.reduce(0) { count, character in
            if character == "\u{1B}" { isVisible = false }
            defer { if character == "m" { isVisible = true } }
            return isVisible ? count + 1 : count
        }
    }
}

@Suite("Number formatting")
struct NumberTextTests {
    @Test("Numbers are printed with grouped digits, and durations with a unit")
    func writesNumbersForPeople() {
        #expect(1_234_567.grouped == "1,234,567")
        #expect((-1_000).grouped == "-1,000")
        #expect(UInt64(850).asNanoseconds == "850 ns")
        #expect(UInt64(12_340).asNanoseconds == "12.3 µs")
        #expect(UInt64(999_999).asNanoseconds == "1.00 ms")
        #expect(UInt64(2_500_000_000).asNanoseconds == "2.50 s")
    }
}

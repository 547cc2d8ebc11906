import Lockstep
import Testing

@Suite("Cutting messages into parts")
struct PartQueueTests {
    @Test(
        "Every part of a message except the last is full",
        arguments: [
            (3..<7, [3..<7]), (0..<5, [0..<4, 4..<5]), (0..<8, [0..<4, 4..<8]), (2..<11, [2..<6, 6..<10, 10..<11]),
        ] as [(Range<Int>, [Range<Int>])])
    func cutsFullParts(range: Range<Int>, expected: [Range<Int>]) throws {
        var queue = PartQueue<String>(partBytesMax: 4)
        queue.append("message", cutting: range)
        for partRange in expected {
            let next = queue.popPart()
            let part = try #require(next)
            #expect(part.range == partRange)
            #expect(part.isLast == (partRange == expected.last))
        }
        #expect(queue.isEmpty)
    }

    @Test("A whole message waits for all parts of the message before it")
    func keepsTheOrder() {
        var queue = PartQueue<String>(partBytesMax: 4)
        queue.append("long", cutting: 0..<6)
        queue.append(whole: "short")
        var order: [String] = []
        while let part = queue.popPart() { order.append(part.message) }
        #expect(order == ["long", "long", "short"])
    }
}

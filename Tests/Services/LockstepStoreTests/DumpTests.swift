import Foundation
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("The reader of dumps", .timeLimit(.minutes(3)))
struct DumpTests {
    private func dump(_ index: Int) throws -> [UInt8] {
        Array(try #require(Data(base64Encoded: String(text(of: "dumps.txt").split(separator: "\n")[1 + index]))))
    }

    private func records(in bytes: [UInt8]) throws -> [KeyRecord] {
        var rest = bytes[...]
        var reader = try DumpReader {
            defer { rest = rest.dropFirst(100) }
            return Array(rest.prefix(100))
        }
        var records: [KeyRecord] = []
        while let record = try reader.next() { records.append(record) }
        return records
    }

    @Test("A dump that is cut or changed at any byte is refused", arguments: 0..<4)
    func damage(index: Int) throws {
        let whole = try dump(index)
        #expect(try records(in: whole).count == 11)
        for place in whole.indices {
            var changed = whole
            changed[place] ^= 4
            for bytes in [Array(whole[..<place]), changed] {
                #expect(throws: DumpError.self) { try records(in: bytes) }
            }
        }
    }

    @Test("Any bytes without a checksum give an error, or keys that can be written and read again", arguments: 0..<4)
    func fuzz(index: Int) throws {
        let whole = try dump(index).dropLast(8) + [UInt8](repeating: 0, count: 8)
        var random = SeededRandom(seed: UInt64(index))
        var accepted = 0
        for _ in 0..<2000 {
            var bytes = Array(whole)
            for _ in 0...random.next() % 3 {
                let pieces: [[UInt8]] = [
                    [.random(in: 0 ... .max, using: &random)], [0], [0xFF], [], [0x81] + repeatElement(0xFF, count: 8),
                ]
                let place = Int.random(in: bytes.indices, using: &random)
                bytes.replaceSubrange(place...place, with: pieces[Int(random.next() % 5)])
            }
            guard let read = try? records(in: bytes).filter(\.fieldDeadlineCommands.isEmpty) else { continue }
            accepted += 1
            var writer = DumpWriter(libraries: [])
            for record in read { #expect(writer.add(record).isEmpty) }
            #expect(try records(in: writer.finish()).map(\.contentDigest) == read.map(\.contentDigest))
        }
        #expect(accepted > 50)
    }
}

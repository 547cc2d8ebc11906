import Foundation
import Testing

@testable import Lockstep

@Suite("Foundation's Data")
struct DataEncodingTests {
    private struct Upload: Codable, Equatable {
        let content: Data
        let preview: Data?
    }

    @Test(
        "Data has the encoding of an array of bytes, alone and inside another value", arguments: [1, 14, 15, 100_000])
    func roundTrip(count: Int) throws {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        let encoded = try WireWriter.bytes(of: Data([0] + bytes).dropFirst())
        #expect(try encoded == WireWriter.bytes(of: bytes))
        #expect(try WireReader.value(in: encoded) == Data(bytes))
        let upload = Upload(content: Data(bytes), preview: Data())
        #expect(try WireReader.value(in: WireWriter.bytes(of: upload)) == upload)
    }
}

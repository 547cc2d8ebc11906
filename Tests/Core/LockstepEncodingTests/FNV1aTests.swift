@_spi(Services) import Lockstep
import Testing

struct FNV1aTests {
    @Test("The hashes are those of the FNV specification")
    func matchesTheSpecification() {
        #expect(FNV1a.hash32("".utf8) == 0x811C_9DC5)
        #expect(FNV1a.hash32("foobar".utf8) == 0xBF9C_F968)
        #expect(FNV1a.hash64("".utf8) == 0xCBF2_9CE4_8422_2325)
        #expect(FNV1a.hash64("foobar".utf8) == 0x8594_4171_F739_67E8)
    }
}

import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Validation of group registrations")
struct CatalogueTests {
    @Test("Group memory inside the region is valid")
    func aPlaceInsideTheRegionIsValid() {
        #expect(GroupPlace(rows: 8192, rings: 8256, ringSize: 4096).isValid(in: 1 << 20))
        #expect(GroupPlace(rows: (1 << 20) - 384, rings: 0, ringSize: 1 << 19).isValid(in: 1 << 20))
    }

    @Test("A member that does not send needs no ring")
    func aMemberThatDoesNotSendNeedsNoRing() {
        #expect(GroupPlace(rows: 8192, rings: 8256, ringSize: 0).isValid(in: 1 << 20))
        #expect(GroupPlace(rows: 8192, rings: 1 << 20, ringSize: 0).isValid(in: 1 << 20))
    }

    @Test(
        "Group memory that is outside the region, unaligned or of a bad size is invalid",
        arguments: [
            GroupPlace(rows: -64, rings: 0, ringSize: 4096),
            GroupPlace(rows: 1 << 20, rings: 0, ringSize: 4096),
            GroupPlace(rows: 8, rings: 0, ringSize: 4096),
            GroupPlace(rows: 0, rings: (1 << 20) - 4096, ringSize: 4096),
            GroupPlace(rows: 0, rings: .max & ~63, ringSize: 4096),
            GroupPlace(rows: 0, rings: 0, ringSize: 5000),
            GroupPlace(rows: 0, rings: 0, ringSize: 512),
            GroupPlace(rows: 0, rings: (1 << 20) + 64, ringSize: 0),
            GroupPlace(rows: -64, rings: 0, ringSize: 0),
            GroupPlace(rows: 0, rings: 0, ringSize: .min),
            GroupPlace(rows: 0, rings: 0, ringSize: 1 << 30),
        ])
    func aPlaceOutsideIsNot(_ place: GroupPlace) {
        #expect(!place.isValid(in: 1 << 20))
    }

    @Test("A registration survives encoding, and a truncated one is rejected")
    func aRegistrationSurvivesTheWireAndGarbageDoesNot() throws {
        let schema = ActorSchema(type: "Ledger", methods: [])
        let place = GroupPlace(rows: 8192, rings: 8256, ringSize: 4096)
        let update = CatalogueUpdate.host(Registration(group: "g", schema: schema, place: place))
        let bytes = try update.encoded().bytes
        guard case .host(let read) = try bytes.withUnsafeBytes({ try CatalogueUpdate($0) }) else {
            Issue.record("a registration must be read as one")
            return
        }
        #expect(read.group == "g" && read.place == place && read.schema == schema)
        for count in bytes.indices {
            #expect(throws: (any Error).self) {
                _ = try bytes.prefix(count).withUnsafeBytes { try CatalogueUpdate($0) }
            }
        }
    }
}

// swift-tools-version: 6.2
import PackageDescription

// The Swift samples, apart from the shop, are one package, so that they share one build of Lockstep.

/// Returns the program of a sample, which imports `Lockstep` and some further products of Lockstep.
func program(_ name: String, in sample: String? = nil, imports products: [String] = []) -> Target {
    .executableTarget(
        name: name,
        dependencies: (["Lockstep"] + products).map { .product(name: $0, package: "lockstep") },
        path: "\(sample ?? name)/Sources/\(name)")
}

let tickets = program("Tickets", in: "Deployment", imports: ["LockstepSettings"])
tickets.dependencies.append(.product(name: "Logging", package: "swift-log"))

let package = Package(
    name: "Samples",
    traits: [.trait(name: "TLS", description: "TLS between hosts, which a deployment needs.")],
    dependencies: [
        .package(
            name: "lockstep", path: "..", traits: [.defaults, .trait(name: "TLS", condition: .when(traits: ["TLS"]))]),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.0"),
    ],
    targets: [
        program("Accounts", imports: ["LockstepMirror", "LockstepMonitoring", "LockstepSettings", "LockstepShards"]),
        program("AirTraffic"),
        program("ChainReplication", imports: ["LockstepCoordination", "LockstepTesting"]),
        program("FencedStorage", imports: ["LockstepCoordination", "LockstepTesting"]),
        program("Generals", imports: ["LockstepByzantine"]),
        program("Journal1", in: "RollingUpgrade", imports: ["LockstepMonitoring"]),
        program("Journal2", in: "RollingUpgrade", imports: ["LockstepMonitoring"]),
        program("MapReduce", imports: ["LockstepCollectives"]),
        program("Orders", imports: ["LockstepKafka", "LockstepStreams"]),
        program("Profiles", imports: ["LockstepRedis", "LockstepStore"]),
        tickets,
    ]
)

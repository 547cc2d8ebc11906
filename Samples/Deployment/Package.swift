// swift-tools-version: 6.2
import PackageDescription

// Lockstep's own checks enable TLS by default. Naming it there too would compile all modules again.
let traits: Set<Package.Dependency.Trait> = Context.environment["LOCKSTEP_STRICT"] == "1" ? [.defaults] : ["TLS"]

let package = Package(
    name: "Deployment",
    dependencies: [
        .package(name: "lockstep", path: "../..", traits: traits),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.0"),
    ],
    targets: [
        .executableTarget(
            name: "Tickets",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepSettings", package: "lockstep"),
                .product(name: "Logging", package: "swift-log"),
            ])
    ]
)

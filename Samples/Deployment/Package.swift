// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Deployment",
    dependencies: [
        .package(name: "lockstep", path: "../..", traits: [.defaults, "TLS"]),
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

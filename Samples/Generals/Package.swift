// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Generals",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "Generals",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepByzantine", package: "lockstep"),
            ])
    ]
)

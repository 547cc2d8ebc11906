// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Orders",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "Orders",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepKafka", package: "lockstep"),
                .product(name: "LockstepStreams", package: "lockstep"),
            ])
    ]
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Profiles",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "Profiles",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepRedis", package: "lockstep"),
                .product(name: "LockstepStore", package: "lockstep"),
            ])
    ]
)

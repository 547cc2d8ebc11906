// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "MapReduce",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "MapReduce",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepCollectives", package: "lockstep"),
            ])
    ]
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Accounts",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "Accounts",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepMirror", package: "lockstep"),
                .product(name: "LockstepMonitoring", package: "lockstep"),
                .product(name: "LockstepSettings", package: "lockstep"),
                .product(name: "LockstepShards", package: "lockstep"),
            ])
    ]
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "RollingUpgrade",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: ["Journal1", "Journal2"].map {
        .executableTarget(
            name: $0,
            dependencies: [
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepMonitoring", package: "lockstep"),
            ])
    }
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Bank",
    dependencies: [.package(name: "lockstep", path: "../..")],
    targets: [
        .executableTarget(
            name: "Bank",
            dependencies: [
                .product(name: "Lockstep", package: "lockstep")
            ])
    ]
)

// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Shop",
    traits: [.trait(name: "Release2", description: "The second release of the shop, whose carts have gifts.")],
    dependencies: [
        .package(name: "lockstep", path: "../.."),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.0"),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.28.0", traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle.git", from: "2.6.0"),
    ],
    targets: [
        .target(name: "ShopActors", dependencies: [.product(name: "LockstepWorkflows", package: "lockstep")]),
        .executableTarget(
            name: "Shop",
            dependencies: [
                "ShopActors",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "LockstepServiceLifecycle", package: "lockstep"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]),
        .executableTarget(name: "ShopTool", dependencies: ["ShopActors"]),
        .testTarget(
            name: "ShopTests", dependencies: ["ShopActors", .product(name: "LockstepTesting", package: "lockstep")]),
    ]
)

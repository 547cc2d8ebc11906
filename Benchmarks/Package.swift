// swift-tools-version: 6.2
import PackageDescription

// A separate package, so that packages that depend on Lockstep do not resolve or build its benchmarks.

let swiftSettings: [SwiftSetting] =
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
    ] + (Context.environment["LOCKSTEP_STRICT"] == "1" ? [.treatAllWarnings(as: .error)] : [])

let package = Package(
    name: "lockstep-benchmarks",
    dependencies: [
        // These benchmarks run over shared memory.
        .package(name: "lockstep", path: "..")
    ],
    targets: [
        .executableTarget(
            name: "Encoding",
            dependencies: [.product(name: "Lockstep", package: "lockstep")],
            swiftSettings: swiftSettings
        ),
        .executableTarget(
            name: "Keys",
            dependencies: [
                .product(name: "LockstepShards", package: "lockstep"),
                .product(name: "LockstepWorkflows", package: "lockstep"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(name: "CAllocations"),
        .executableTarget(
            name: "Allocations",
            dependencies: [
                "CAllocations",
                .product(name: "Lockstep", package: "lockstep"),
                .product(name: "LockstepShards", package: "lockstep"),
                .product(name: "LockstepTesting", package: "lockstep"),
            ],
            swiftSettings: swiftSettings
        ),
    ]
)

// swift-tools-version: 6.2
import CompilerPluginSupport
import Foundation
import PackageDescription

// MARK: - Settings

/// `LOCKSTEP_STRICT=1` turns warnings into errors. CI sets it; a consumer's build never fails on a warning.
let isStrict = Context.environment["LOCKSTEP_STRICT"] == "1"

/// `LOCKSTEP_DOCS=1` adds the DocC plugin, which consumers should not have to resolve.
let wantsDocumentation = Context.environment["LOCKSTEP_DOCS"] == "1"

/// `LOCKSTEP_QUICK_DEMO=1` builds the demonstration without SwiftNIO, which only its `--monitoring` needs, and without
/// ArgumentParser, which only the other programs need.
let isQuickDemo = Context.environment["LOCKSTEP_QUICK_DEMO"] == "1"
let demoMonitoring: [Target.Dependency] = isQuickDemo ? [] : ["LockstepMonitoring"]

/// Compiles a module in one piece, and once: its importers wait for all of it anyway.
/// A clean build is faster that way.
let wholeModule = ["-wmo", "-no-emit-module-separately-wmo", "-num-threads", "2", "-disable-batch-mode"]

let cSettings: [CSetting] = [.define("_GNU_SOURCE")] + (isStrict ? [.treatAllWarnings(as: .error)] : [])

let swiftSettings: [SwiftSetting] =
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
    ] + (isStrict ? [.treatAllWarnings(as: .error), .unsafeFlags(wholeModule)] : [])

/// The simulations run in these, thousands a test: as fast as a release, with every check of a debug build.
let simulatedSwiftSettings: [SwiftSetting] =
    swiftSettings + (isStrict ? [.unsafeFlags(["-O", "-assert-config", "Debug"])] : [])

// MARK: - The macro's syntax library
//
// Building swift-syntax costs minutes. The toolchain brings the same library, compiled, so the macro is built
// against that one where it exists. `LOCKSTEP_SWIFT_SYNTAX=1` asks for the package all the same.

/// The folder of the toolchain's own syntax modules, found through the library that this manifest is linked with.
func toolchainSyntaxFolder() -> String? {
    guard Context.environment["LOCKSTEP_SWIFT_SYNTAX"] != "1", let maps = fopen("/proc/self/maps", "r") else {
        return nil
    }
    defer { fclose(maps) }
    // Line by line: the file changes while it is read, and reading it at once loses lines at times.
    var line = [CChar](repeating: 0, count: 4096)
    while fgets(&line, Int32(line.count), maps) != nil {
        let text = String(decoding: line.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        guard let start = text.firstIndex(of: "/"), let end = text.range(of: "/pm/ManifestAPI/") else { continue }
        let folder = "\(text[start..<end.lowerBound])/host"
        let module = "\(folder)/SwiftCompilerPluginMessageHandling.swiftmodule"
        return FileManager.default.fileExists(atPath: module) ? folder : nil
    }
    return nil
}

let syntaxFolder = toolchainSyntaxFolder()

let macroDependencies: [Target.Dependency] =
    syntaxFolder != nil
    ? []
    : [
        .product(name: "SwiftSyntaxMacros", package: "swift-syntax"),
        .product(name: "SwiftCompilerPlugin", package: "swift-syntax"),
    ]

/// The macro runs for milliseconds, nearly all of them in the library: to optimise it would only make users wait.
let macroSwiftSettings: [SwiftSetting] =
    syntaxFolder.map { folder in
        [
            .unsafeFlags(["-Onone", "-I", folder] + wholeModule),
            .define("LOCKSTEP_TOOLCHAIN_SYNTAX"),
        ]
    } ?? []

let macroLinkerSettings: [LinkerSetting] =
    syntaxFolder.map { folder in
        let libraries = [
            "SwiftSyntax", "SwiftSyntaxBuilder", "SwiftSyntaxMacros", "SwiftSyntaxMacroExpansion",
            "SwiftDiagnostics", "SwiftCompilerPluginMessageHandling",
        ]
        return [
            .unsafeFlags(["-L", folder, "-Xlinker", "-rpath", "-Xlinker", folder] + libraries.map { "-l\($0)" })
        ]
    } ?? []

// MARK: - The package

let swiftConfiguration = Target.Dependency.product(
    name: "Configuration", package: "swift-configuration", condition: .when(traits: ["SwiftConfiguration"]))

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

let package = Package(
    name: "lockstep",
    products: [
        // The second connects hosts. Nothing imports it, so both are compiled at the same time.
        .library(name: "Lockstep", targets: ["Lockstep", "LockstepNetwork"]),
        .library(name: "LockstepByzantine", targets: ["LockstepByzantine"]),
        .library(name: "LockstepCollections", targets: ["LockstepCollections"]),
        .library(name: "LockstepCollectives", targets: ["LockstepCollectives"]),
        .library(name: "LockstepCoordination", targets: ["LockstepCoordination"]),
        .library(name: "LockstepFiles", targets: ["LockstepFiles"]),
        .library(name: "LockstepKafka", targets: ["LockstepKafka"]),
        // The shared library for C and Python.
        .library(name: "LockstepLibrary", type: .dynamic, targets: ["LockstepLibrary"]),
        .library(name: "LockstepMirror", targets: ["LockstepMirror"]),
        .library(name: "LockstepMonitoring", targets: ["LockstepMonitoring"]),
        .library(name: "LockstepPipelines", targets: ["LockstepPipelines"]),
        .library(name: "LockstepRedis", targets: ["LockstepRedis"]),
        .library(name: "LockstepServiceLifecycle", targets: ["LockstepServiceLifecycle"]),
        .library(name: "LockstepSettings", targets: ["LockstepSettings"]),
        .library(name: "LockstepShards", targets: ["LockstepShards"]),
        .library(name: "LockstepStore", targets: ["LockstepStore"]),
        .library(name: "LockstepStreams", targets: ["LockstepStreams"]),
        .library(name: "LockstepTesting", targets: ["LockstepTesting"]),
        .executable(name: "lockstep", targets: ["LockstepCommand"]),
        .executable(name: "lockstep-lab", targets: ["LockstepLab"]),
        .executable(name: "lockstep-demo", targets: ["LockstepDemo"]),
    ],
    traits: [
        .trait(name: "TLS", description: "TLS between hosts. It takes longer to build than all the rest."),
        .trait(name: "SwiftConfiguration", description: "A node's settings from any provider of swift-configuration."),
        // Tests and checks cover them.
        .default(enabledTraits: isStrict ? ["TLS", "SwiftConfiguration"] : []),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser.git", from: "1.5.0"),
        .package(url: "https://github.com/apple/swift-asn1.git", from: "1.3.0"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.1.0"),
        .package(url: "https://github.com/apple/swift-configuration.git", from: "1.0.0", traits: []),
        .package(url: "https://github.com/apple/swift-distributed-tracing.git", from: "1.3.0"),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-metrics.git", from: "2.5.0"),
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.81.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", from: "2.30.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle.git", from: "2.6.0"),
    ]
        + (syntaxFolder == nil
            ? [.package(url: "https://github.com/swiftlang/swift-syntax.git", "600.0.0"..<"700.0.0")] : [])
        + (wantsDocumentation
            ? [.package(url: "https://github.com/swiftlang/swift-docc-plugin.git", from: "1.4.0")] : []),
    targets: [
        .target(name: "CLockstep", cSettings: cSettings),
        .target(name: "LockstepFabric", dependencies: ["CLockstep"], swiftSettings: simulatedSwiftSettings),
        .target(
            name: "LockstepProtocol",
            dependencies: ["LockstepFabric", .product(name: "DequeModule", package: "swift-collections")],
            swiftSettings: simulatedSwiftSettings
        ),
        .target(name: "LockstepLog", dependencies: ["CLockstep"], swiftSettings: simulatedSwiftSettings),
        .macro(
            name: "LockstepMacros",
            dependencies: macroDependencies,
            swiftSettings: swiftSettings + macroSwiftSettings,
            linkerSettings: macroLinkerSettings
        ),
        .target(
            name: "Lockstep",
            dependencies: [
                "CLockstep", "LockstepFabric", "LockstepLog", "LockstepProtocol", "LockstepMacros",
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "HeapModule", package: "swift-collections"),
                .product(name: "Instrumentation", package: "swift-distributed-tracing"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: simulatedSwiftSettings
        ),
        .target(
            name: "LockstepNetwork",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepFabric",
                .target(name: "LockstepCertificates", condition: .when(traits: ["TLS"])),
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
                .product(name: "NIOTLS", package: "swift-nio", condition: .when(traits: ["TLS"])),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepServiceLifecycle",
            dependencies: [
                "Lockstep", .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepSettings", dependencies: ["Lockstep", swiftConfiguration], swiftSettings: swiftSettings),
        .target(
            name: "LockstepCertificates",
            dependencies: ["CLockstep", "Lockstep", .product(name: "SwiftASN1", package: "swift-asn1")],
            swiftSettings: swiftSettings
        ),
        .target(name: "LockstepCollections", dependencies: ["Lockstep"], swiftSettings: swiftSettings),
        // Optimized in strict builds too, because its tests reduce megabytes.
        .target(name: "LockstepCollectives", dependencies: ["Lockstep"], swiftSettings: simulatedSwiftSettings),
        .target(
            name: "LockstepCoordination",
            dependencies: [
                "Lockstep", "LockstepCollections", .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepShards",
            dependencies: [
                "Lockstep", "LockstepCollections", .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "CLockstepLua",
            // Optimized in strict builds too, because its tests use up the budgets of scripts.
            cSettings: cSettings + (isStrict ? [.unsafeFlags(["-O2"])] : []),
            // The static libraries, so that all nodes of one build run the same Lua.
            linkerSettings: ["-cjson", "-bitop", ""].map { .linkedLibrary(":liblua5.1\($0).a") }),
        .target(
            name: "LockstepStore", dependencies: ["CLockstepLua", "Lockstep", "LockstepShards"],
            resources: [.embedInCode("Scripts/prelude.lua")], swiftSettings: swiftSettings),
        .target(
            name: "LockstepStreams",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepCollections",
                .product(name: "DequeModule", package: "swift-collections"),
            ],
            swiftSettings: swiftSettings),
        .target(
            name: "LockstepPipelines",
            dependencies: [
                "CLockstep", "Lockstep", .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings),
        .target(
            name: "LockstepFiles", dependencies: ["Lockstep", "LockstepCollections"], swiftSettings: swiftSettings),
        .target(
            name: "LockstepMirror",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepLog", .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings),
        .target(
            name: "LockstepByzantine",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepNetwork", .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: simulatedSwiftSettings),
        .target(name: "CLockstepFuse", cSettings: cSettings),
        .target(
            name: "LockstepMount",
            dependencies: [
                "CLockstepFuse", "Lockstep", "LockstepFabric", "LockstepFiles", "LockstepProcesses",
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings),
        .target(
            name: "LockstepServing",
            dependencies: [
                "Lockstep", "LockstepNetwork",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepRedis",
            dependencies: [
                "Lockstep", "LockstepCollections", "LockstepServing", "LockstepShards", "LockstepStore",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepKafka",
            dependencies: [
                "Lockstep", "LockstepCollections", "LockstepServing", "LockstepStreams",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepMonitoring",
            dependencies: [
                "Lockstep", "LockstepNetwork",
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            // In the code, so that a program stays one file.
            resources: ["index.html", "page.css", "page.js"].map { .embedInCode("Page/\($0)") },
            swiftSettings: swiftSettings
        ),
        .target(name: "CLockstepLibrary", cSettings: cSettings),
        .target(
            name: "LockstepLibrary",
            dependencies: [
                "CLockstepLibrary", "Lockstep", "LockstepCollectives", "LockstepCoordination", "LockstepMirror",
                "LockstepMonitoring",
                "LockstepNetwork", "LockstepPipelines",
                "LockstepSettings", "LockstepShards", .product(name: "DequeModule", package: "swift-collections"),
            ],
            swiftSettings: swiftSettings
        ),
        .target(name: "LockstepProcesses", dependencies: ["CLockstep", "LockstepLog"], swiftSettings: swiftSettings),
        .target(name: "CLockstepTesting", cSettings: cSettings),
        .target(
            name: "LockstepTesting",
            dependencies: [
                "CLockstepTesting", "Lockstep", "LockstepProcesses", .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: simulatedSwiftSettings
        ),
        .target(
            name: "LockstepConsole", dependencies: isQuickDemo ? ["Lockstep"] : ["Lockstep", argumentParser],
            exclude: isQuickDemo ? ["Commands.swift"] : [], swiftSettings: swiftSettings),
        .executableTarget(
            name: "LockstepCommand",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepCertificates", "LockstepCollectives", "LockstepConsole",
                "LockstepCoordination", "LockstepFabric", "LockstepFiles", "LockstepKafka", "LockstepLog",
                "LockstepMirror", "LockstepMonitoring", "LockstepMount", "LockstepNetwork", "LockstepPipelines",
                "LockstepProcesses",
                "LockstepRedis", "LockstepSettings",
                "LockstepShards", "LockstepStore", "LockstepStreams", argumentParser,
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings
        ),

        // The lab, which only the developers of Lockstep need.
        .target(
            name: "LockstepSimulation",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepByzantine", "LockstepCollections", "LockstepCollectives",
                "LockstepCoordination",
                "LockstepFabric", "LockstepLog",
                "LockstepProtocol", "LockstepShards", "LockstepTesting",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Sources/Lab/LockstepSimulation",
            swiftSettings: simulatedSwiftSettings
        ),
        .target(
            name: "LockstepFleet",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepCollections", "LockstepConsole", "LockstepLog", "LockstepTesting",
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Sources/Lab/LockstepFleet",
            swiftSettings: swiftSettings
        ),
        .executableTarget(
            name: "LockstepDemo",
            dependencies: demoMonitoring + [
                "CLockstep", "Lockstep", "LockstepConsole", "LockstepFleet", "LockstepTesting",
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Sources/Lab/LockstepDemo",
            swiftSettings: swiftSettings
        ),
        .target(
            name: "LockstepBench",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepByzantine", "LockstepCertificates", "LockstepCollections",
                "LockstepCollectives",
                "LockstepConsole",
                "LockstepCoordination", "LockstepFabric", "LockstepFleet", "LockstepKafka", "LockstepLog",
                "LockstepMirror", "LockstepMonitoring",
                "LockstepNetwork", "LockstepProtocol", "LockstepSettings", "LockstepShards", "LockstepStreams",
                "LockstepTesting",
                argumentParser,
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Sources/Lab/LockstepBench",
            resources: ["Files/files.py", "Mirror/mirror.py", "Pipelines/pipelines.py", "Python/measure.py"].map {
                .embedInCode("Perf/\($0)")
            },
            swiftSettings: swiftSettings
        ),
        .executableTarget(
            name: "LockstepLab",
            dependencies: [
                "LockstepBench", "LockstepByzantine", "LockstepConsole", "LockstepFleet", "LockstepProtocol",
                "LockstepShards",
                "LockstepSimulation",
                argumentParser,
            ],
            path: "Sources/Lab/LockstepLab",
            swiftSettings: swiftSettings
        ),

        .testTarget(
            name: "LockstepFabricTests",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepCertificates", "LockstepFabric", "LockstepNetwork", "LockstepTesting",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
            ],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepProtocolTests",
            dependencies: [
                "Lockstep", "LockstepFabric", "LockstepLog", "LockstepProtocol", "LockstepSimulation",
                "LockstepTesting",
            ],
            exclude: ["Transcripts"],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepTests",
            dependencies: [
                "Lockstep", "LockstepCertificates", "LockstepFabric", "LockstepLog", "LockstepMonitoring",
                "LockstepNetwork", "LockstepProtocol", "LockstepServiceLifecycle", "LockstepSimulation",
                "LockstepTesting",
                .product(name: "Instrumentation", package: "swift-distributed-tracing"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Metrics", package: "swift-metrics"),
                .product(name: "MetricsTestKit", package: "swift-metrics"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepCoordinationTests",
            dependencies: ["Lockstep", "LockstepCoordination", "LockstepSimulation", "LockstepTesting"],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepCollectionsTests",
            dependencies: ["Lockstep", "LockstepCollections", "LockstepLog", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepCollectivesTests",
            dependencies: ["Lockstep", "LockstepCollectives", "LockstepSimulation", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepShardsTests",
            dependencies: [
                "Lockstep", "LockstepLog", "LockstepShards", "LockstepSimulation", "LockstepTesting",
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepStoreTests",
            dependencies: [
                "Lockstep", "LockstepRedis", "LockstepShards", "LockstepStore", "LockstepTesting",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            exclude: ["commands.txt"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepStreamsTests",
            dependencies: ["Lockstep", "LockstepKafka", "LockstepMonitoring", "LockstepStreams", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepFilesTests", dependencies: ["Lockstep", "LockstepFiles", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepPipelinesTests",
            dependencies: ["Lockstep", "LockstepNetwork", "LockstepPipelines", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepByzantineTests",
            dependencies: [
                "LockstepByzantine", "LockstepProcesses", "LockstepSimulation", "LockstepTesting",
                .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOEmbedded", package: "swift-nio"),
            ],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepMirrorTests",
            dependencies: [
                "CLockstep", "Lockstep", "LockstepFabric", "LockstepLog", "LockstepMirror", "LockstepNetwork",
                "LockstepProcesses", "LockstepShards", "LockstepSimulation", "LockstepTesting",
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepMonitoringTests",
            dependencies: ["Lockstep", "LockstepBench", "LockstepMonitoring", "LockstepTesting"],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepTestingTests", dependencies: ["Lockstep", "LockstepNetwork", "LockstepTesting"],
            swiftSettings: swiftSettings),
        .testTarget(
            name: "LockstepMacrosTests",
            dependencies: [
                "Lockstep", "LockstepByzantine", "LockstepCollections", "LockstepCollectives", "LockstepCoordination",
                "LockstepFiles",
                "LockstepKafka", "LockstepPipelines", "LockstepRedis",
                "LockstepSettings", "LockstepShards", "LockstepStore", "LockstepStreams", "LockstepTesting",
            ],
            exclude: ["Fixtures"],
            swiftSettings: swiftSettings
        ),
        .testTarget(
            name: "LockstepCommandTests",
            dependencies: [
                "CLockstep", "LockstepBench", "LockstepCertificates", "LockstepCommand", "LockstepConsole",
                "LockstepDemo", "LockstepFleet", "LockstepLab", "LockstepLog", "LockstepNetwork", "LockstepSettings",
                "LockstepShards", "LockstepStore", "LockstepTesting",
                swiftConfiguration,
            ],
            swiftSettings: swiftSettings
        ),
    ]
)

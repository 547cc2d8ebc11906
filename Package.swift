// swift-tools-version: 6.2
import CompilerPluginSupport
import Foundation
import PackageDescription

// MARK: - Settings

/// `LOCKSTEP_STRICT=1`, which `scripts/build` sets, turns warnings into errors. A consumer's build never fails on a warning, and
/// neither does a build with a later compiler than the one that Lockstep is tested with.
#if compiler(<6.4)
    let isStrict = Context.environment["LOCKSTEP_STRICT"] == "1"
#else
    let isStrict = false
#endif

/// Returns the items of a variable whose value is a list with commas.
///
/// `scripts/build` names its traits in `LOCKSTEP_SWIFT_TRAITS`, so that the samples get the same traits, and can reuse the built modules.
func listInEnvironment(_ name: String) -> [String] {
    Context.environment[name, default: ""].split(separator: ",").map(String.init)
}

/// `LOCKSTEP_DOCS=1` adds the DocC plugin, which consumers should not have to resolve.
let wantsDocumentation = Context.environment["LOCKSTEP_DOCS"] == "1"

let commonCSettings: [CSetting] = [.define("_GNU_SOURCE")] + (isStrict ? [.treatAllWarnings(as: .error)] : [])

let commonSwiftSettings: [SwiftSetting] =
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
    ] + (isStrict ? [.treatAllWarnings(as: .error)] : [])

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

/// Compiles a module in one piece and once, which makes a clean build faster.
let wholeModule = ["-wmo", "-no-emit-module-separately-wmo", "-num-threads", "2", "-disable-batch-mode"]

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

// MARK: - Products of other packages

extension Target.Dependency {
    static let argumentParser = product(name: "ArgumentParser", package: "swift-argument-parser")
    static let configuration = product(
        name: "Configuration", package: "swift-configuration", condition: .when(traits: ["SwiftConfiguration"]))
    static let coreMetrics = product(name: "CoreMetrics", package: "swift-metrics")
    static let deque = product(name: "DequeModule", package: "swift-collections")
    static let heap = product(name: "HeapModule", package: "swift-collections")
    static let instrumentation = product(name: "Instrumentation", package: "swift-distributed-tracing")
    static let logging = product(name: "Logging", package: "swift-log")
    static let metrics = product(name: "Metrics", package: "swift-metrics")
    static let metricsTestKit = product(name: "MetricsTestKit", package: "swift-metrics")
    static let nioCore = product(name: "NIOCore", package: "swift-nio")
    static let nioEmbedded = product(name: "NIOEmbedded", package: "swift-nio")
    static let nioHTTP1 = product(name: "NIOHTTP1", package: "swift-nio")
    static let nioPosix = product(name: "NIOPosix", package: "swift-nio")
    static let nioSSL = product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"]))
    static let nioTLS = product(name: "NIOTLS", package: "swift-nio", condition: .when(traits: ["TLS"]))
    static let serviceLifecycle = product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
}

// MARK: - Kinds of targets
//
// A target is given by its folder, whose last component is its name, and by the modules that it imports.

@MainActor extension Target {
    static func swift(
        _ folder: String, _ imports: [Dependency], resources: [Resource]? = nil
    ) -> Target {
        .target(
            name: moduleName(of: folder), dependencies: imports, path: "Sources/\(folder)", resources: resources,
            swiftSettings: commonSwiftSettings)
    }

    static func c(_ folder: String, settings: [CSetting] = [], libraries: [String] = []) -> Target {
        .target(
            name: moduleName(of: folder), path: "Sources/\(folder)", cSettings: commonCSettings + settings,
            linkerSettings: libraries.map { .linkedLibrary($0) })
    }

    static func program(_ folder: String, _ imports: [Dependency]) -> Target {
        .executableTarget(
            name: moduleName(of: folder), dependencies: imports, path: "Sources/\(folder)",
            swiftSettings: commonSwiftSettings)
    }

    static func tests(_ folder: String, _ imports: [Dependency], exclude: [String] = []) -> Target {
        .testTarget(
            name: moduleName(of: folder), dependencies: imports, path: "Tests/\(folder)", exclude: exclude,
            swiftSettings: commonSwiftSettings)
    }

    private static func moduleName(of folder: String) -> String { URL(fileURLWithPath: folder).lastPathComponent }
}

// MARK: - The package

let package = Package(
    name: "lockstep",
    products: [
        .library(name: "Lockstep", targets: ["Lockstep"]),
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
        .library(name: "LockstepStorage", targets: ["LockstepStorage"]),
        .library(name: "LockstepStore", targets: ["LockstepStore"]),
        .library(name: "LockstepStreams", targets: ["LockstepStreams"]),
        .library(name: "LockstepTesting", targets: ["LockstepTesting"]),
        .library(name: "LockstepWorkflows", targets: ["LockstepWorkflows"]),
        .executable(name: "lockstep", targets: ["LockstepCommand"]),
        .executable(name: "lockstep-lab", targets: ["LockstepLab"]),
        .executable(name: "lockstep-perf", targets: ["LockstepPerf"]),
        .executable(name: "lockstep-demo", targets: ["LockstepDemo"]),
        .executable(name: "lockstep-storage-fixture", targets: ["LockstepStorageFixture"]),
    ],
    traits: [
        .trait(name: "TLS", description: "TLS between hosts. It takes longer to build than all the rest."),
        .trait(name: "SwiftConfiguration", description: "A node's settings from any provider of swift-configuration."),
        .default(enabledTraits: Set(listInEnvironment("LOCKSTEP_SWIFT_TRAITS"))),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser.git", from: "1.5.0"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.1.0"),
        .package(url: "https://github.com/apple/swift-configuration.git", from: "1.0.0", traits: []),
        .package(url: "https://github.com/apple/swift-distributed-tracing.git", from: "1.3.0"),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-metrics.git", from: "2.5.0"),
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.81.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", from: "2.37.6"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle.git", from: "2.6.0"),
    ]
        + (syntaxFolder == nil
            ? [.package(url: "https://github.com/swiftlang/swift-syntax.git", "600.0.0"..<"700.0.0")] : [])
        + (wantsDocumentation
            ? [.package(url: "https://github.com/swiftlang/swift-docc-plugin.git", from: "1.4.0")] : []),
    targets: [
        // Core: the runtime, from the bottom up. `import Lockstep` builds nothing else.
        .c("Core/CLockstep"),
        .swift("Core/LockstepFabric", ["CLockstep", .deque]),
        .swift("Core/LockstepProtocol", ["LockstepFabric", .deque]),
        .systemLibrary(name: "CLibcrypto", path: "Sources/Core/CLibcrypto", providers: [.apt(["libssl-dev"])]),
        .swift("Core/LockstepCrypto", ["CLibcrypto"]),
        .swift("Core/LockstepLog", ["CLockstep", "LockstepCrypto"]),
        .macro(
            name: "LockstepMacros", dependencies: macroDependencies, path: "Sources/Core/LockstepMacros",
            swiftSettings: commonSwiftSettings + macroSwiftSettings, linkerSettings: macroLinkerSettings),
        .swift(
            "Core/LockstepEncoding", ["CLockstep", "LockstepFabric", "LockstepMacros", .deque]),
        .swift("Core/LockstepThreads", ["CLockstep", "LockstepEncoding", "LockstepFabric", .coreMetrics, .logging]),
        .swift("Core/LockstepCollections", ["LockstepEncoding"]),
        .swift(
            "Core/LockstepCluster", ["CLockstep", "LockstepThreads", "LockstepFabric", "LockstepProtocol", .logging]),
        .swift(
            "Core/LockstepEngine",
            [
                "CLockstep", "LockstepThreads", "LockstepCluster", "LockstepFabric", "LockstepLog", "LockstepMacros",
                "LockstepProtocol", .coreMetrics, .deque, .heap, .instrumentation, .logging,
            ]),
        .swift(
            "Core/LockstepControlPlane",
            ["CLockstep", "LockstepCluster", "LockstepFabric", "LockstepProtocol", "LockstepCrypto", .deque, .logging]),
        .swift(
            "Core/LockstepNetwork",
            [
                "CLockstep", "LockstepControlPlane", "LockstepFabric", .deque, .logging, .nioCore, .nioPosix, .nioSSL,
                .nioTLS,
            ]),
        .swift(
            "Core/Lockstep",
            [
                "CLockstep", "LockstepCollections", "LockstepControlPlane", "LockstepEngine", "LockstepFabric",
                "LockstepLog", "LockstepNetwork",
                "LockstepProtocol", .deque, .logging,
            ]),

        // Libraries: what programs build from replicated actors.
        .swift("Libraries/LockstepCollectives", ["Lockstep"]),
        .swift("Libraries/LockstepCoordination", ["Lockstep", "LockstepCollections", .deque, .logging]),
        .swift("Libraries/LockstepObjects", ["Lockstep", "LockstepShards"]),
        .swift("Libraries/LockstepShards", ["Lockstep", "LockstepCollections", .deque, .logging]),
        .swift("Libraries/LockstepWorkflows", ["Lockstep", "LockstepShards", .logging]),
        .swift(
            "Libraries/LockstepByzantine",
            ["Lockstep", "LockstepNetwork", "LockstepCrypto", .logging, .nioCore, .nioPosix]),
        .systemLibrary(name: "CRocksDB", path: "Sources/Libraries/CRocksDB", providers: [.apt(["librocksdb-dev"])]),
        .swift(
            "Libraries/LockstepStorage",
            ["CLockstep", "CRocksDB", "Lockstep", "LockstepFabric", "LockstepLog", "LockstepShards"]),
        .swift("Libraries/LockstepProcesses", ["CLockstep", "LockstepLog"]),
        .c("Libraries/CLockstepTesting"),
        .swift("Libraries/LockstepCoreTesting", ["CLockstepTesting", "Lockstep", "LockstepProcesses", .logging]),
        .swift("Libraries/LockstepTesting", ["Lockstep", "LockstepCoreTesting", "LockstepShards"]),

        // Services: the store, streams, files and pipelines, each with the port that other programs use.
        // Lua's glue is optimized in the tests' build too, because the tests use up the budgets of scripts. The libraries are
        // static, so that all nodes of one build run the same Lua.
        .c(
            "Services/CLockstepLua", settings: isStrict ? [.unsafeFlags(["-O2"])] : [],
            libraries: [":liblua5.1-cjson.a", ":liblua5.1-bitop.a", ":liblua5.1.a"]),
        .systemLibrary(name: "CLZF", path: "Sources/Services/CLZF", providers: [.apt(["liblzf-dev"])]),
        .systemLibrary(
            name: "CCodecs", path: "Sources/Services/CCodecs",
            providers: [.apt(["liblz4-dev", "libsnappy-dev", "libzstd-dev", "zlib1g-dev"])]),
        .swift(
            "Services/LockstepStore",
            ["CLockstepLua", "CLZF", "LockstepCrypto", "LockstepShards", .deque],
            resources: ["prelude", "script", "library"].map { .embedInCode("Scripts/\($0).lua") }),
        .swift(
            "Services/LockstepStreams",
            [
                "CCodecs", "CLockstep", "Lockstep", "LockstepCollections", "LockstepShards", .logging,
                "LockstepStorage", .deque,
            ]),
        .swift("Services/LockstepPipelines", ["CLockstep", "Lockstep", .deque, .logging]),
        .swift("Services/LockstepFiles", ["Lockstep", "LockstepCollections", "LockstepStorage"]),
        .c("Services/CLockstepFuse"),
        .swift(
            "Services/LockstepMount",
            ["CLockstepFuse", "Lockstep", "LockstepFabric", "LockstepFiles", "LockstepProcesses", .logging]),
        .swift("Services/LockstepServing", ["Lockstep", "LockstepNetwork", .logging, .nioCore, .nioPosix, .nioSSL]),
        .swift(
            "Services/LockstepRedis",
            [
                "CLockstep", "Lockstep", "LockstepCollections", "LockstepServing", "LockstepShards", "LockstepStore",
                .deque,
                .logging, .nioCore, .nioPosix,
            ]),
        .swift(
            "Services/LockstepKafka",
            ["Lockstep", "LockstepCollections", "LockstepNetwork", "LockstepServing", "LockstepStreams", .nioCore]),

        // Operations: the command, and what runs a cluster in production.
        .swift("Operations/LockstepServiceLifecycle", ["Lockstep", .serviceLifecycle]),
        .swift(
            "Operations/LockstepSettings",
            ["Lockstep", "LockstepFabric", "LockstepMirror", "LockstepMonitoring", .configuration]),
        .swift(
            "Operations/LockstepCertificates", ["LockstepCluster", "LockstepFabric", "CLibcrypto", "LockstepCrypto"]),
        .swift(
            "Operations/LockstepMirror", ["CLockstep", "Lockstep", "LockstepLog", "LockstepNetwork", .deque, .logging]),
        .swift(
            "Operations/LockstepMonitoring",
            ["Lockstep", "LockstepNetwork", .coreMetrics, .nioCore, .nioHTTP1, .nioPosix],
            resources: ["index.html", "page.css", "page.js"].map { .embedInCode("Page/\($0)") }),
        .swift("Operations/LockstepBackup", ["Lockstep", "LockstepLog", .logging]),
        .swift("Operations/LockstepConsole", ["Lockstep", .argumentParser]),
        .program(
            "Operations/LockstepCommand",
            [
                "CLockstep", "Lockstep", "LockstepBackup", "LockstepCertificates", "LockstepCollectives",
                "LockstepConsole",
                "LockstepCoordination", "LockstepFabric", "LockstepFiles", "LockstepKafka", "LockstepLog",
                "LockstepMirror", "LockstepMount", "LockstepObjects", "LockstepPipelines", "LockstepProcesses",
                "LockstepRedis",
                "LockstepSettings", "LockstepShards", "LockstepStorage", "LockstepStore", "LockstepStreams",
                "LockstepWorkflows", .argumentParser, .logging,
            ]),

        // Bindings: the library for C and Python.
        .c("Bindings/CLockstepLibrary"),
        .swift(
            "Bindings/LockstepLibrary",
            [
                "CLockstepLibrary", "Lockstep", "LockstepCollectives", "LockstepCoordination", "LockstepObjects",
                "LockstepPipelines",
                "LockstepSettings", "LockstepShards", .deque,
            ]),

        // Lab: what only the developers of Lockstep need.
        .swift("Lab/LockstepModels", ["LockstepCoreTesting"]),
        .swift(
            "Lab/LockstepSimulation",
            [
                "CLockstep", "Lockstep", "LockstepByzantine", "LockstepCollections", "LockstepCollectives",
                "LockstepCoordination", "LockstepFabric", "LockstepLog", "LockstepModels", "LockstepProtocol",
                "LockstepShards",
                "LockstepCoreTesting", .deque, .logging,
            ]),
        .swift(
            "Lab/LockstepProcessCluster",
            [
                "CLockstep", "Lockstep", "LockstepCollections", "LockstepConsole", "LockstepFabric", "LockstepModels",
                "LockstepCoreTesting",
                .logging,
            ]),
        .program(
            "Lab/LockstepDemo",
            [
                "CLockstep", "Lockstep", "LockstepConsole", "LockstepProcessCluster", "LockstepMonitoring",
                "LockstepCoreTesting",
                .argumentParser, .logging,
            ]),
        .program(
            "Lab/LockstepLab",
            [
                "CLockstep", "Lockstep", "LockstepByzantine", "LockstepCollectives", "LockstepConsole",
                "LockstepCoordination",
                "LockstepCoreTesting", "LockstepProcessCluster", "LockstepLog", "LockstepProtocol", "LockstepSettings",
                "LockstepShards",
                "LockstepSimulation", .argumentParser, .logging,
            ]),
        .program(
            "Lab/LockstepPerf",
            [
                "CLockstep", "Lockstep", "LockstepByzantine", "LockstepCertificates", "LockstepCollections",
                "LockstepCollectives", "LockstepConsole", "LockstepCoordination", "LockstepCoreTesting",
                "LockstepFabric",
                "LockstepProcessCluster", "LockstepKafka", "LockstepLog", "LockstepMonitoring", "LockstepSettings",
                "LockstepShards",
                "LockstepStreams", .argumentParser, .deque, .logging,
            ]),
        // The node that Tests/System/storage starts.
        .program("Lab/LockstepStorageFixture", ["LockstepSettings", "LockstepStorage", .logging]),
        .c("Lab/CLockstepVerbsStandIn", settings: [.headerSearchPath("../../Core/CLockstep")]),
        .swift("Lab/LockstepTestSupport", ["CLockstep", "LockstepProcesses"]),

        // Tests. A target has at most about 4,000 lines, because a changed declaration recompiles all of it. `Lockstep` stands for
        // all layers of the core.
        .tests("Core/LockstepFixtures", ["CLockstepVerbsStandIn", "Lockstep", "LockstepCoreTesting", .logging]),
        .tests("Core/LockstepActorTests", ["LockstepFixtures", .logging]),
        .tests("Core/LockstepCallTests", ["LockstepFixtures"]),
        .tests("Core/LockstepCatalogueTests", ["LockstepFixtures"]),
        .tests("Core/LockstepClientTests", ["LockstepFixtures"]),
        .tests("Core/LockstepCollectionsTests", ["Lockstep", "LockstepCoreTesting"]),
        .tests("Core/LockstepControlPlaneTests", ["LockstepFixtures", .logging]),
        .tests("Core/LockstepDurabilityTests", ["LockstepFixtures", "LockstepShards", "LockstepTestSupport"]),
        .tests("Core/LockstepEncodingTests", ["LockstepFixtures"]),
        .tests(
            "Core/LockstepFabricTests",
            ["LockstepCertificates", "LockstepFixtures", .nioCore, .nioSSL]),
        .tests(
            "Core/LockstepMacrosTests",
            [
                "Lockstep", "LockstepByzantine", "LockstepCollectives", "LockstepCoordination", "LockstepFiles",
                "LockstepKafka", "LockstepPipelines", "LockstepRedis", "LockstepSettings", "LockstepShards",
                "LockstepStorage", "LockstepStore", "LockstepStreams", "LockstepTesting", "LockstepWorkflows",
            ], exclude: ["Fixtures"]),
        .tests(
            "Core/LockstepNodeTests",
            [
                "LockstepFixtures", "LockstepMonitoring", "LockstepServiceLifecycle", "LockstepShards",
                .instrumentation, .logging,
                .metrics, .metricsTestKit, .nioCore, .nioPosix, .serviceLifecycle,
            ]),
        .tests("Core/LockstepPollingTests", ["LockstepFixtures", .logging]),
        .tests(
            "Core/LockstepProtocolTests", ["Lockstep", "LockstepCoreTesting", "LockstepSimulation"],
            exclude: ["Transcripts"]),
        .tests("Core/LockstepSnapshotTests", ["LockstepFixtures"]),
        .tests("Core/LockstepTLSTests", ["LockstepCertificates", "LockstepFixtures", .logging], exclude: ["Fixtures"]),
        .tests(
            "Libraries/LockstepByzantineTests",
            ["LockstepByzantine", "LockstepProcesses", "LockstepTesting", .nioCore, .nioEmbedded]),
        .tests("Libraries/LockstepObjectsTests", ["LockstepObjects", "LockstepShards", "LockstepTesting"]),
        .tests("Libraries/LockstepCollectivesTests", ["Lockstep", "LockstepCollectives", "LockstepTesting"]),
        .tests(
            "Libraries/LockstepCoordinationTests",
            ["Lockstep", "LockstepCoordination", "LockstepModels", "LockstepTesting"]),
        .tests(
            "Libraries/LockstepContainmentTests",
            ["Lockstep", "LockstepCoordination", "LockstepShards", "LockstepTesting"]),
        .tests("Libraries/LockstepHandleTests", ["Lockstep", "LockstepEngine", "LockstepShards", "LockstepTesting"]),
        .tests("Libraries/LockstepShardEvolutionTests", ["Lockstep", "LockstepShards", "LockstepTesting"]),
        .tests("Libraries/LockstepShardsTests", ["Lockstep", "LockstepShards", "LockstepTesting", .deque, .logging]),
        .tests(
            "Libraries/LockstepStorageTests",
            ["Lockstep", "LockstepProcesses", "LockstepShards", "LockstepStorage", "LockstepTesting"]),
        .tests("Libraries/LockstepTestingTests", ["Lockstep", "LockstepModels", "LockstepShards", "LockstepTesting"]),
        .tests("Libraries/LockstepWatchTests", ["Lockstep", "LockstepShards", "LockstepTesting"]),
        .tests(
            "Libraries/LockstepWorkflowsTests", ["Lockstep", "LockstepShards", "LockstepTesting", "LockstepWorkflows"]),
        .tests("Services/LockstepFilesTests", ["Lockstep", "LockstepFiles", "LockstepTesting"]),
        .tests("Services/LockstepPipelinesTests", ["Lockstep", "LockstepPipelines", "LockstepTesting", .logging]),
        .tests(
            "Services/LockstepStoreTests",
            [
                "Lockstep", "LockstepRedis", "LockstepServing", "LockstepShards", "LockstepStore", "LockstepTesting",
                .nioCore,
            ], exclude: ["commands.txt", "dumps.txt"]),
        .tests(
            "Services/LockstepStreamsTests",
            [
                "Lockstep", "LockstepKafka", "LockstepMonitoring", "LockstepShards", "LockstepStorage",
                "LockstepStreams", "LockstepTesting",
            ]),
        .tests("Operations/LockstepBackupTests", ["Lockstep", "LockstepBackup", "LockstepTesting"]),
        .tests(
            "Operations/LockstepCommandTests",
            [
                "Lockstep", "LockstepCertificates", "LockstepCommand", "LockstepConsole", "LockstepDemo", "LockstepLab",
                "LockstepMonitoring", "LockstepProcesses", "LockstepSettings", "LockstepShards", "LockstepStore",
                "LockstepTestSupport", "LockstepTesting", "LockstepWorkflows", .configuration,
            ]),
        .tests(
            "Operations/LockstepMirrorTests",
            [
                "Lockstep", "LockstepMirror", "LockstepProcesses", "LockstepShards", "LockstepSimulation",
                "LockstepTesting", .logging,
            ]),
        .tests(
            "Operations/LockstepMonitoringTests",
            ["Lockstep", "LockstepMonitoring", "LockstepTesting", .nioCore, .nioHTTP1, .nioPosix]),
        .tests(
            "Lab/LockstepLabTests",
            [
                "Lockstep", "LockstepCommand", "LockstepConsole", "LockstepDemo", "LockstepLab",
                "LockstepProcessCluster", "LockstepTestSupport", "LockstepTesting",
            ]),
        .tests("Lab/LockstepSimulationTests", ["LockstepFixtures", "LockstepSimulation", .logging]),
        .tests(
            "Release/LockstepCampaignTests",
            ["Lockstep", "LockstepByzantine", "LockstepShards", "LockstepSimulation", "LockstepTesting"]),
        .tests(
            "Release/LockstepPerfTests",
            ["Lockstep", "LockstepCertificates", "LockstepProcesses", "LockstepTestSupport"]),
    ]
)

// MARK: - The choice of tests
//
// The package manager links all test targets into one program. `LOCKSTEP_TEST_TARGETS` names the targets that a script needs. The
// default leaves out `Tests/Release`, which would take hours without optimization; `scripts/check quick` runs those tests.

let wantedTests = listInEnvironment("LOCKSTEP_TEST_TARGETS")
package.targets.removeAll { target in
    guard target.name.hasSuffix("Tests") else { return false }
    return wantedTests.isEmpty ? target.path?.hasPrefix("Tests/Release/") == true : !wantedTests.contains(target.name)
}

// The fixtures use the internals of the core, which makes them a test target too. A release build could not compile them.
let needsFixtures = package.targets.flatMap(\.dependencies).contains {
    if case .byNameItem("LockstepFixtures", _) = $0 { true } else { false }
}
package.targets.removeAll { $0.name == "LockstepFixtures" && !needsFixtures }

// swift-tools-version: 6.2
import PackageDescription

/// The settings of every target. Warnings are errors.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .treatAllWarnings(as: .error),
]

let package = Package(
    name: "holdfast",
    // For the libraries, which need `UInt128`. The programs build on Linux only.
    platforms: [.macOS(.v15), .iOS(.v18), .tvOS(.v18), .watchOS(.v11), .visionOS(.v2)],
    products: [
        .library(name: "HoldfastClient", targets: ["HoldfastClient"]),
        .library(name: "HoldfastHummingbird", targets: ["HoldfastHummingbird"]),
        // For the tests of applications.
        .library(name: "HoldfastTesting", targets: ["HoldfastTesting"]),
        // Test-only: injects disk faults.
        .library(name: "DiskFaults", type: .dynamic, targets: ["DiskFaults"]),
    ],
    traits: [
        .default(enabledTraits: ["Configuration", "Metrics", "Tracing"]),
        .trait(
            name: "Configuration",
            description: "HoldfastClient reads its settings by swift-configuration."
        ),
        .trait(name: "Metrics", description: "HoldfastClient measures its calls."),
        .trait(name: "Tracing", description: "HoldfastClient makes a span of each call."),
    ],
    // Ranges, so that an application can choose its own versions. Each lower bound is the oldest
    // version with which the package was built and tested.
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser.git", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-asn1.git", from: "1.7.4"),
        .package(url: "https://github.com/apple/swift-certificates.git", from: "1.21.1"),
        .package(
            url: "https://github.com/apple/swift-configuration.git",
            from: "1.4.0",
            traits: []
        ),
        .package(url: "https://github.com/apple/swift-crypto.git", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing.git", from: "1.7.3"),
        .package(url: "https://github.com/apple/swift-log.git", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics.git", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", from: "2.37.6"),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.28.1"),
        .package(
            url: "https://github.com/swift-server/swift-service-lifecycle.git",
            from: "2.13.0"
        ),
    ],
    targets: [
        // Row 0: pure modules that import no other Holdfast module.
        .systemLibrary(name: "CLZ4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(name: "CYAML", providers: [.apt(["libyaml-dev"])]),
        .target(name: "CLogStore", linkerSettings: [.linkedLibrary("sqlite3")]),
        .target(name: "CChecksum"),
        .target(name: "CAllocator"),
        .target(name: "Bytes", dependencies: ["CChecksum"], swiftSettings: settings),
        .target(name: "Randomness", swiftSettings: settings),
        .target(name: "RaftCore", swiftSettings: settings),
        .target(name: "Checkers", swiftSettings: settings),

        // Row 1.
        .target(
            name: "Sealing",
            dependencies: [
                "Bytes", "Randomness", .product(name: "Crypto", package: "swift-crypto"),
            ],
            swiftSettings: settings
        ),
        .target(name: "SessionMachine", dependencies: ["Bytes"], swiftSettings: settings),

        .target(
            name: "HoldfastWire",
            dependencies: ["Bytes", .product(name: "NIOCore", package: "swift-nio")],
            swiftSettings: settings
        ),
        .target(
            name: "HoldfastTLS",
            dependencies: [
                "Bytes", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ],
            swiftSettings: settings
        ),

        // Row 2.
        .target(
            name: "LogStore",
            dependencies: [
                "Bytes", "CLZ4", "CLogStore", "PeerWire", "RaftCore", "Sealing", "SessionMachine",
            ],
            swiftSettings: settings
        ),
        .target(
            name: "Commands",
            dependencies: ["Bytes", "HoldfastWire", "SessionMachine"],
            swiftSettings: settings
        ),
        .target(
            name: "Secrets",
            dependencies: [
                "Bytes", "Commands", "HoldfastWire", "Randomness", "SessionMachine",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "CryptoExtras", package: "swift-crypto"),
            ],
            swiftSettings: settings
        ),
        .target(
            name: "Replica",
            dependencies: ["Bytes", "RaftCore", "SessionMachine"],
            swiftSettings: settings
        ),
        .target(
            name: "PeerWire",
            dependencies: [
                "Bytes", "RaftCore", .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),

        // Row 3.
        .target(
            name: "ClusterConfig",
            dependencies: [
                "Bytes", "CYAML", "Commands", "RaftCore", "Sealing",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .target(
            name: "Links",
            dependencies: [
                "Bytes", "ClusterConfig", "HoldfastTLS", "HoldfastWire", "LogStore", "RaftCore",
                "Sealing",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "NIOTLS", package: "swift-nio"),
                .product(name: "SwiftASN1", package: "swift-asn1"),
                .product(name: "X509", package: "swift-certificates"),
            ],
            swiftSettings: settings
        ),

        // Row 4.
        .target(
            name: "HoldfastServer",
            dependencies: [
                "Bytes", "ClusterConfig", "Commands", "HoldfastWire", "Links", "LogStore",
                "PeerWire", "RaftCore", "Replica", "Sealing", "Secrets", "SessionMachine",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            resources: [
                .embedInCode("Http/Dashboard/dashboard.html"),
                .embedInCode("Http/Dashboard/dashboard.css"),
                .embedInCode("Http/Dashboard/dashboard.js"),
                .embedInCode("Http/Dashboard/elements.js"),
                .embedInCode("Http/Dashboard/rates.js"),
                .embedInCode("Http/Dashboard/charts.js"),
                .embedInCode("Http/Dashboard/lists.js"),
            ],
            swiftSettings: settings
        ),
        .target(
            name: "HoldfastAdmin",
            dependencies: [
                "Bytes", "ClusterConfig", "Commands", "HoldfastWire", "Links", "LogStore",
                "PeerWire", "RaftCore", "Sealing", "SessionMachine",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .target(
            name: "HoldfastClient",
            dependencies: [
                "Bytes", "HoldfastTLS", "HoldfastWire",
                .product(
                    name: "Configuration",
                    package: "swift-configuration",
                    condition: .when(traits: ["Configuration"])
                ),
                .product(name: "Logging", package: "swift-log"),
                .product(
                    name: "Metrics",
                    package: "swift-metrics",
                    condition: .when(traits: ["Metrics"])
                ),
                .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(
                    name: "Tracing",
                    package: "swift-distributed-tracing",
                    condition: .when(traits: ["Tracing"])
                ),
            ],
            swiftSettings: settings
        ),

        .target(
            name: "HoldfastHummingbird",
            dependencies: [
                "HoldfastClient", "HoldfastWire",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .executableTarget(
            name: "devices-example",
            dependencies: [
                "HoldfastClient", "HoldfastHummingbird",
                .product(name: "Configuration", package: "swift-configuration"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "docs/examples/Devices",
            swiftSettings: settings
        ),
        .target(
            name: "HoldfastTesting",
            dependencies: [
                "Bytes", "Commands", "HoldfastClient", "HoldfastWire", "Secrets", "SessionMachine",
                .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),

        .target(
            name: "Simulation",
            dependencies: [
                "Bytes", "Checkers", "PeerWire", "RaftCore", "Replica", "SessionMachine",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),

        // Row 5: argument parsing only.
        .executableTarget(
            name: "holdfastd",
            dependencies: [
                "CAllocator", "ClusterConfig", "HoldfastServer", "LogStore",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            swiftSettings: settings
        ),
        .executableTarget(
            name: "holdfast",
            dependencies: [
                "Bytes", "ClusterConfig", "Commands", "HoldfastAdmin", "HoldfastClient", "Links",
                "LogStore", "RaftCore", "Sealing", "Secrets", "SessionMachine",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            swiftSettings: settings
        ),
        .executableTarget(
            name: "simulate",
            dependencies: [
                "Simulation",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ],
            swiftSettings: settings
        ),

        .executableTarget(
            name: "check-history",
            dependencies: [
                "Checkers", .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ],
            swiftSettings: settings
        ),
        .executableTarget(
            name: "chaos-client",
            dependencies: ["HoldfastClient", .product(name: "Logging", package: "swift-log")],
            swiftSettings: settings
        ),

        // Preloaded into nodes under test.
        .target(name: "DiskFaults", path: "Tests/DiskFaults"),

        // Helpers shared by test targets; no product depends on them.
        .target(
            name: "TestKit",
            dependencies: ["RaftCore", .product(name: "Logging", package: "swift-log")],
            path: "Tests/TestKit",
            swiftSettings: settings
        ),
        .testTarget(
            name: "HoldfastServerTests",
            dependencies: [
                "ClusterConfig", "Commands", "HoldfastServer", "HoldfastTLS", "HoldfastWire",
                "Links", "LogStore", "PeerWire", "RaftCore", "Replica", "Sealing", "SessionMachine",
                "TestKit",
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
                .product(name: "X509", package: "swift-certificates"),
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "HoldfastAdminTests",
            dependencies: [
                "Bytes", "ClusterConfig", "HoldfastAdmin", "HoldfastWire", "Links", "RaftCore",
                "Sealing", "TestKit",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "ClusterConfigTests",
            dependencies: ["ClusterConfig", "RaftCore", "Sealing"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "ClusterTests",
            dependencies: [
                "ClusterConfig", "HoldfastAdmin", "HoldfastClient", "HoldfastServer",
                "HoldfastTesting", "HoldfastWire", "RaftCore",
                "Sealing", "TestKit", "devices-example", "holdfast", "holdfastd",
                .product(name: "Crypto", package: "swift-crypto"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "SwiftASN1", package: "swift-asn1"),
                .product(name: "X509", package: "swift-certificates"),
            ],
            exclude: ["Released"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "HoldfastClientTests",
            dependencies: [
                "HoldfastClient", "HoldfastTesting", "HoldfastWire",
                .product(name: "Configuration", package: "swift-configuration"),
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "MetricsTestKit", package: "swift-metrics"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "HoldfastHummingbirdTests",
            dependencies: [
                "HoldfastClient", "HoldfastHummingbird", "HoldfastTesting", "TestKit",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "HoldfastWireTests",
            dependencies: [
                "Bytes", "HoldfastWire", "RaftCore",
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "SecretsTests",
            dependencies: [
                "Commands", "HoldfastWire", "Secrets",
                .product(name: "Crypto", package: "swift-crypto"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "CommandsTests",
            dependencies: ["Bytes", "Commands", "HoldfastWire", "SessionMachine"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "LogStoreTests",
            dependencies: ["Bytes", "LogStore", "RaftCore", "Sealing", "TestKit"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "SealingTests",
            dependencies: [
                "Bytes", "Sealing", "TestKit", .product(name: "Crypto", package: "swift-crypto"),
            ],
            swiftSettings: settings
        ),
        .testTarget(
            name: "PeerWireTests",
            dependencies: ["PeerWire"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "SessionMachineTests",
            dependencies: ["Bytes", "SessionMachine", "TestKit"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "ReplicaTests",
            dependencies: ["Bytes", "RaftCore", "Replica", "SessionMachine", "TestKit"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "RaftCoreTests",
            dependencies: ["RaftCore", "TestKit"],
            exclude: ["Transcripts"],
            swiftSettings: settings
        ),
        .testTarget(name: "CheckersTests", dependencies: ["Checkers"], swiftSettings: settings),
        .testTarget(
            name: "SimulationTests",
            dependencies: [
                "Bytes", "Checkers", "PeerWire", "RaftCore", "Replica", "SessionMachine",
                "Simulation",
            ],
            exclude: ["failed-seeds.txt"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "BytesTests",
            dependencies: ["Bytes", "TestKit"],
            swiftSettings: settings
        ),
    ]
)

/// Modules without clocks, sockets and disks, and their tests.
let pure: Set = [
    "CChecksum", "Bytes", "RaftCore", "SessionMachine", "Replica", "PeerWire", "Checkers",
    "Simulation", "simulate", "check-history", "TestKit", "BytesTests", "RaftCoreTests",
    "SessionMachineTests", "ReplicaTests", "PeerWireTests", "CheckersTests", "SimulationTests",
]

/// With HOLDFAST_PURE=1 the package contains only these modules, which build much faster:
/// `scripts/mutate` builds them once for each mutation.
if Context.environment["HOLDFAST_PURE"] == "1" {
    package.products = []
    package.traits = []
    package.targets.removeAll { !pure.contains($0.name) }
    package.dependencies.removeAll { dependency in
        guard case .sourceControl(_, let location, _) = dependency.kind else { return false }
        let needed = ["swift-argument-parser.git", "swift-log.git", "swift-nio.git"]
        return !needed.contains { location.hasSuffix($0) }
    }
}

extension Package {
    /// Removes all targets except `roots` and those that they import.
    func keepOnly(_ roots: [String]) {
        var needed = roots
        var kept: Set<String> = []
        while let name = needed.popLast() {
            guard kept.insert(name).inserted else { continue }
            let dependencies = targets.first { $0.name == name }?.dependencies ?? []
            for case .byNameItem(let other, _) in dependencies { needed.append(other) }
        }
        products.removeAll { !roots.contains($0.name) }
        targets.removeAll { !kept.contains($0.name) }
    }
}

/// With HOLDFAST_PROGRAMS=1 one `swift build` compiles just the two programs, side by side:
/// `--product` can name only one.
if Context.environment["HOLDFAST_PROGRAMS"] == "1" { package.keepOnly(["holdfast", "holdfastd"]) }

/// With HOLDFAST_NO_HUMMINGBIRD=1 an application does not fetch Hummingbird and its dependencies. A
/// trait cannot do this: it would take `HoldfastHummingbird` from applications with `traits: []`.
if Context.environment["HOLDFAST_NO_HUMMINGBIRD"] == "1" {
    package.keepOnly(["HoldfastClient", "HoldfastTesting"])
}

/// With HOLDFAST_TEST=1 (set by `scripts/test`) these modules are optimized in debug builds too,
/// with assertions on, because their tests are CPU-bound. Optimizing the test targets would cost
/// more time than it saves.
if Context.environment["HOLDFAST_TEST"] == "1" {
    for target in package.targets
    where pure.contains(target.name) && !target.isTest && target.swiftSettings != nil {
        target.swiftSettings?.append(
            .unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))
        )
    }
}

// swift-tools-version: 6.2
import PackageDescription

/// The other packages. Ranges, so that an application can choose its own versions. Each lower bound
/// is the oldest version with which Holdfast was built and tested.
let packages: [(repository: String, from: Version, products: String)] = [
    ("apple/swift-argument-parser", "1.8.2", "ArgumentParser"),
    ("apple/swift-asn1", "1.7.4", "SwiftASN1"),
    ("apple/swift-certificates", "1.21.1", "X509"),
    ("apple/swift-configuration", "1.4.0", "Configuration"),
    ("apple/swift-crypto", "4.5.2", "Crypto CryptoExtras"),
    ("apple/swift-distributed-tracing", "1.7.3", "InMemoryTracing Tracing"),
    ("apple/swift-log", "1.16.2", "Logging"),
    ("apple/swift-metrics", "2.13.0", "Metrics MetricsTestKit"),
    ("apple/swift-nio", "2.101.2", "NIOConcurrencyHelpers NIOCore NIOEmbedded NIOPosix NIOTLS"),
    ("apple/swift-nio-ssl", "2.37.6", "NIOSSL"),
    ("hummingbird-project/hummingbird", "2.28.1", "Hummingbird"),
    ("swift-server/swift-service-lifecycle", "2.13.0", "ServiceLifecycle UnixSignals"),
]

/// The import graph: each module with all that it may import (`scripts/tidy.py` checks that). A
/// module imports only modules above it. `Name?` depends on the trait of that name.
let product: [Target] = [
    .systemLibrary(name: "CLZ4", providers: [.apt(["liblz4-dev"])]),
    .systemLibrary(name: "CYAML", providers: [.apt(["libyaml-dev"])]),
    .target(name: "CLogStore", linkerSettings: [.linkedLibrary("sqlite3")]),
    .target(name: "CChecksum"),
    .target(name: "CAllocator"),

    // Without clocks, sockets and disks.
    library("Bytes", "CChecksum"),
    library("RaftCore", ""),
    library("PeerWire", "Bytes RaftCore NIOCore"),
    library("HoldfastWire", "Bytes NIOCore"),
    library("StateMachine", "Bytes"),
    library("Replica", "Bytes RaftCore StateMachine"),

    // The parts of a node.
    library("Randomness", ""),
    library("Commands", "Bytes HoldfastWire Randomness StateMachine Crypto CryptoExtras"),
    library("NodeBasics", "Bytes RaftCore"),
    library("Sealing", "Bytes Randomness Crypto"),
    library("LogStore", "Bytes CLZ4 CLogStore NodeBasics RaftCore Sealing"),
    library("NodeData", "Bytes LogStore NodeBasics PeerWire RaftCore Sealing StateMachine"),
    library("ClusterConfig", "Bytes CYAML RaftCore Sealing NIOCore"),
    library("HoldfastTLS", "Bytes NIOCore NIOSSL"),
    library(
        "Transport",
        "ClusterConfig HoldfastTLS HoldfastWire NodeBasics RaftCore Sealing",
        "Crypto Logging NIOCore NIOPosix NIOSSL NIOTLS SwiftASN1 X509"
    ),
    library(
        "ClusterStatus",
        "Bytes ClusterConfig HoldfastWire NodeBasics RaftCore Transport NIOCore NIOPosix"
    ),
    library(
        "HoldfastServer",
        "Bytes ClusterConfig ClusterStatus Commands HoldfastWire LogStore NodeBasics NodeData",
        "PeerWire RaftCore Replica Sealing StateMachine Transport",
        "Logging NIOConcurrencyHelpers NIOCore NIOPosix ServiceLifecycle"
    ),

    // For applications.
    library(
        "HoldfastClient",
        "Bytes HoldfastTLS HoldfastWire Configuration? Metrics? Tracing?",
        "Logging NIOConcurrencyHelpers NIOCore NIOPosix NIOSSL ServiceLifecycle"
    ),
    library(
        "HoldfastHummingbird",
        "HoldfastClient HoldfastWire Hummingbird Logging NIOConcurrencyHelpers"
    ),
    library(
        "HoldfastTesting",
        "Bytes Commands HoldfastClient HoldfastWire StateMachine NIOConcurrencyHelpers NIOCore"
    ),

    // The programs.
    library(
        "HoldfastAdmin",
        "Bytes ClusterConfig ClusterStatus Commands HoldfastWire LogStore NodeBasics NodeData",
        "PeerWire RaftCore Sealing StateMachine Transport Crypto NIOCore NIOPosix"
    ),
    program(
        "holdfastd",
        "CAllocator ClusterConfig HoldfastServer NodeBasics",
        "ArgumentParser Logging ServiceLifecycle UnixSignals"
    ),
    program(
        "holdfast",
        "Bytes ClusterConfig ClusterStatus Commands HoldfastAdmin HoldfastClient LogStore",
        "NodeBasics RaftCore Sealing StateMachine Transport ArgumentParser Logging UnixSignals"
    ),
    program(
        "devices-example",
        "HoldfastClient HoldfastHummingbird Configuration Hummingbird Logging",
        path: "docs/examples/Devices"
    ),
]
product.first { $0.name == "HoldfastServer" }?.resources =
    words("dashboard.html dashboard.css dashboard.js elements.js rates.js charts.js lists.js")
    .map { .embedInCode("Http/Dashboard/\($0)") }

/// What tests and scripts use, in Tests/Tools.
let tools: [Target] = [
    .target(name: "DiskFaults"),
    library("Checkers", ""),
    library("Simulation", "Bytes Checkers PeerWire RaftCore Replica StateMachine NIOCore"),
    program("simulate", "Simulation ArgumentParser"),
    program("check-history", "Checkers ArgumentParser"),
    program("chaos-client", "HoldfastClient Logging"),
]
for tool in tools { tool.path = "Tests/Tools/\(tool.name)" }

/// The tests of a module can also import what that module imports.
let suites: [Target] = [
    library("TestKit", "RaftCore Logging", path: "Tests/TestKit"),
    tests("Bytes", "TestKit"),
    tests("RaftCore", "TestKit", exclude: ["Transcripts"]),
    tests("PeerWire", ""),
    tests("HoldfastWire", "RaftCore"),
    tests("StateMachine", "TestKit"),
    tests("Replica", "TestKit"),
    tests("Commands", ""),
    tests("Sealing", "TestKit"),
    tests("LogStore", "TestKit"),
    tests("ClusterConfig", ""),
    tests("HoldfastServer", "TestKit NIOEmbedded"),
    tests("HoldfastClient", "HoldfastTesting InMemoryTracing MetricsTestKit"),
    tests("HoldfastHummingbird", "HoldfastTesting TestKit NIOEmbedded"),
    tests("HoldfastAdmin", "TestKit"),
    tests("Checkers", ""),
    tests("Simulation", "", exclude: ["failed-seeds.txt"]),
    .testTarget(
        name: "ClusterTests",
        dependencies: imports(["HoldfastTesting TestKit devices-example holdfast holdfastd"]),
        exclude: ["Released"],
        swiftSettings: settings()
    ),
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
        // Preloaded into nodes under test. Only a product can be a shared library.
        .library(name: "DiskFaults", type: .dynamic, targets: ["DiskFaults"]),
    ],
    traits: [
        .default(enabledTraits: ["Configuration", "Metrics", "Tracing"]),
        .trait(name: "Configuration", description: "HoldfastClient reads swift-configuration."),
        .trait(name: "Metrics", description: "HoldfastClient measures its calls."),
        .trait(name: "Tracing", description: "HoldfastClient makes a span of each call."),
    ],
    dependencies: packages.map { repository, version, products in
        let url = "https://github.com/\(repository).git"
        // Its default trait would bring a JSON reader that Holdfast does not need.
        if products == "Configuration" { return .package(url: url, from: version, traits: []) }
        return .package(url: url, from: version)
    },
    targets: product + tools + suites
)

// With HOLDFAST_PROGRAMS=1 one `swift build` compiles just the two programs, side by side:
// `--product` can name only one.
if Context.environment["HOLDFAST_PROGRAMS"] == "1" { keepOnly("holdfast holdfastd") }

// With HOLDFAST_NO_HUMMINGBIRD=1 an application does not fetch Hummingbird and its dependencies. A
// trait cannot do this: it would take `HoldfastHummingbird` from applications with `traits: []`.
if Context.environment["HOLDFAST_NO_HUMMINGBIRD"] == "1" {
    keepOnly("HoldfastClient HoldfastTesting")
}

// With HOLDFAST_PURE=1 there are only the simulator and the tests of the modules that it runs:
// `scripts/mutate` builds them once for each mutation.
if Context.environment["HOLDFAST_PURE"] == "1" {
    keepOnly("simulate BytesTests PeerWireTests RaftCoreTests ReplicaTests StateMachineTests")
    package.traits = []
    package.dependencies = zip(package.dependencies, packages).compactMap { dependency, known in
        words(known.products).contains(where: words("ArgumentParser Logging NIOCore").contains)
            ? dependency : nil
    }
}

// With HOLDFAST_TEST=1 (set by `scripts/test`) these modules are optimized in debug builds too,
// with assertions on, because their tests are CPU-bound. Optimizing the test targets would cost
// more time than it saves.
if Context.environment["HOLDFAST_TEST"] == "1" {
    let optimized = needed(by: "simulate check-history TestKit")
    for target in package.targets where optimized.contains(target.name) {
        target.swiftSettings?.append(
            .unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))
        )
    }
}

func settings() -> [SwiftSetting] {
    words("ExistentialAny MemberImportVisibility InternalImportsByDefault").map {
        .enableUpcomingFeature($0)
    } + [.swiftLanguageMode(.v6), .treatAllWarnings(as: .error)]
}

func words(_ text: String) -> [String] { text.split(separator: " ").map(String.init) }

func imports(_ lines: [String]) -> [Target.Dependency] {
    lines.flatMap(words).map { word in
        let name = word.filter { $0 != "?" }
        guard let other = packages.first(where: { words($0.products).contains(name) }) else {
            return .byName(name: name)
        }
        let package = String(other.repository.drop { $0 != "/" }.dropFirst())
        guard word != name else { return .product(name: name, package: package) }
        return .product(name: name, package: package, condition: .when(traits: [name]))
    }
}

func library(_ name: String, _ uses: String..., path: String? = nil) -> Target {
    .target(name: name, dependencies: imports(uses), path: path, swiftSettings: settings())
}

func program(_ name: String, _ uses: String..., path: String? = nil) -> Target {
    .executableTarget(
        name: name,
        dependencies: imports(uses),
        path: path,
        swiftSettings: settings()
    )
}

func tests(_ module: String, _ uses: String, exclude: [String] = []) -> Target {
    let all = imports([module, uses])
    return .testTarget(
        name: module + "Tests",
        dependencies: all,
        exclude: exclude,
        swiftSettings: settings()
    )
}

/// Returns the names of these targets and of all that they import.
@MainActor func needed(by roots: String) -> Set<String> {
    var waiting = words(roots)
    var found: Set<String> = []
    while let name = waiting.popLast() {
        guard found.insert(name).inserted else { continue }
        let dependencies = package.targets.first { $0.name == name }?.dependencies ?? []
        for case .byNameItem(let other, _) in dependencies { waiting.append(other) }
    }
    return found
}

@MainActor func keepOnly(_ roots: String) {
    let kept = needed(by: roots)
    package.products.removeAll { !words(roots).contains($0.name) }
    package.targets.removeAll { !kept.contains($0.name) }
}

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

/// The import graph: each folder with its modules, and each module with all that it may import,
/// which `scripts/tidy.py` checks. A module imports only those above it. Names in lower case are
/// programs, and `Name?` depends on the trait of that name. The core has no clock, socket or disk.
let product = """
    Sources/Core
    Bytes: CChecksum
    RaftCore:
    Fitness: RaftCore
    PeerWire: Bytes Fitness RaftCore NIOCore
    HoldfastWire: Bytes NIOCore
    Keyspace: Bytes HoldfastWire
    StateMachine: Bytes HoldfastWire Keyspace
    Replica: Bytes HoldfastWire Keyspace RaftCore StateMachine
    Routing: HoldfastWire RaftCore
    Commands: Bytes HoldfastWire Keyspace StateMachine NIOCore
    Requests: Bytes Commands HoldfastWire Keyspace RaftCore Replica Routing StateMachine NIOCore
    NodeCore: Bytes Commands Fitness HoldfastWire Keyspace RaftCore Replica Requests Routing \
        StateMachine NIOConcurrencyHelpers NIOCore
    ProxyCore: Bytes Commands HoldfastWire Keyspace Routing StateMachine NIOCore

    Sources/Shared
    Randomness:
    TextFiles:
    Secrets: Bytes Commands HoldfastWire Randomness StateMachine Crypto CryptoExtras
    NodeBasics: Bytes RaftCore
    Sealing: Bytes Randomness TextFiles Crypto
    ClusterConfig: Bytes CYAML NodeBasics RaftCore Routing Sealing TextFiles NIOCore
    HoldfastLookup: NIOConcurrencyHelpers NIOCore NIOPosix
    HoldfastTLS: TextFiles NIOCore NIOSSL
    Transport: ClusterConfig HoldfastLookup HoldfastTLS HoldfastWire NodeBasics RaftCore Sealing \
        Crypto Logging NIOCore NIOPosix NIOSSL NIOTLS SwiftASN1 X509
    ClusterStatus: Bytes ClusterConfig Fitness HoldfastLookup HoldfastTLS HoldfastWire NodeBasics \
        RaftCore Sealing Transport NIOCore NIOPosix

    Sources/Storage
    LogStore: Bytes CLZ4 CLogStore NodeBasics RaftCore Sealing
    NodeData: Bytes Keyspace LogStore NodeBasics PeerWire RaftCore Sealing StateMachine
    NodeStorage: Bytes CAllocator ClusterConfig ClusterStatus Fitness Keyspace LogStore NodeBasics \
        NodeData PeerWire RaftCore Replica Routing Sealing StateMachine TextFiles Logging \
        NIOConcurrencyHelpers NIOCore NIOPosix

    Sources/Node
    Scripting: CLua Commands HoldfastWire Keyspace Secrets StateMachine NIOCore
    SessionAPI: Bytes Commands HoldfastWire StateMachine
    HttpPort: Bytes ClusterConfig ClusterStatus Commands HoldfastTLS HoldfastWire Keyspace \
        NodeBasics RaftCore Requests Secrets SessionAPI StateMachine Transport Logging \
        NIOConcurrencyHelpers NIOCore NIOPosix
    HoldfastServer: Bytes CAllocator ClusterConfig ClusterStatus Commands Fitness HoldfastTLS \
        HoldfastWire HttpPort Keyspace LogStore NodeBasics NodeCore NodeData NodeStorage PeerWire \
        RaftCore Replica Requests Routing Scripting Sealing Secrets StateMachine TextFiles \
        Transport Logging NIOConcurrencyHelpers NIOCore NIOPosix ServiceLifecycle
    holdfastd: ClusterConfig HoldfastServer NodeBasics \
        ArgumentParser Logging ServiceLifecycle UnixSignals

    Sources/Clients
    HoldfastClient: Bytes HoldfastLookup HoldfastTLS HoldfastWire TextFiles Configuration? \
        Metrics? Tracing? Logging NIOConcurrencyHelpers NIOCore NIOPosix NIOSSL ServiceLifecycle
    HoldfastHummingbird: HoldfastClient HoldfastWire Hummingbird Logging NIOConcurrencyHelpers
    HoldfastTesting: Bytes Commands HoldfastClient HoldfastWire Keyspace Secrets StateMachine \
        NIOConcurrencyHelpers NIOCore
    HoldfastTokens:

    Sources/Tool
    HoldfastAdmin: Bytes ClusterConfig ClusterStatus Commands HoldfastClient HoldfastLookup \
        HoldfastTLS HoldfastWire Keyspace LogStore NodeBasics NodeData PeerWire RaftCore Routing \
        Sealing Secrets StateMachine TextFiles Transport ArgumentParser Crypto \
        NIOConcurrencyHelpers NIOCore NIOPosix NIOSSL
    HoldfastProxy: ClusterConfig ClusterStatus Commands HoldfastTLS HoldfastWire Keyspace \
        NodeBasics ProxyCore RaftCore Secrets Transport NIOCore NIOPosix NIOSSL
    holdfast: Bytes ClusterConfig ClusterStatus Commands Fitness HoldfastAdmin HoldfastClient \
        HoldfastProxy HoldfastWire Keyspace LogStore NodeBasics RaftCore Routing Sealing Secrets \
        StateMachine TextFiles Transport ArgumentParser Logging UnixSignals

    docs/examples
    devices-example: HoldfastClient HoldfastHummingbird Configuration Hummingbird Logging
    phones-example: HoldfastClient HoldfastHummingbird Configuration Hummingbird Logging
    """

/// What tests and scripts use.
let tools = """
    Tests/Tools
    Checkers:
    RaftInvariants: RaftCore
    StateInvariants: Bytes Keyspace StateMachine
    Simulation: Bytes Checkers Commands Fitness HoldfastWire Keyspace NodeCore PeerWire ProxyCore \
        RaftCore RaftInvariants Replica Requests Routing StateInvariants StateMachine \
        NIOConcurrencyHelpers NIOCore
    simulate: Simulation ArgumentParser
    check-history: Checkers ArgumentParser
    chaos-client: HoldfastClient Logging
    command-reference: Commands HoldfastWire Keyspace
    """

/// Tests can also import what their dependencies import.
let tests = """
    Tests
    TestKit: RaftCore Logging
    TestConditions:
    BytesTests: Bytes TestKit
    RaftCoreTests: RaftCore RaftInvariants TestConditions TestKit
    FitnessTests: Fitness
    PeerWireTests: PeerWire
    HoldfastWireTests: HoldfastWire RaftCore
    KeyspaceTests: Keyspace StateInvariants TestConditions TestKit
    StateMachineTests: StateInvariants StateMachine TestConditions TestKit
    ReplicaTests: RaftInvariants Replica StateInvariants TestConditions TestKit
    RoutingTests: Routing TestKit
    CommandsTests: CLua Commands Scripting TestConditions
    RequestsTests: Requests Simulation TestKit
    NodeCoreTests: NodeCore
    ProxyCoreTests: ProxyCore Simulation
    SessionAPITests: HoldfastTesting SessionAPI TestKit
    TextFilesTests: TextFiles TestKit
    SealingTests: Sealing TestKit
    LogStoreTests: LogStore TestKit
    ClusterConfigTests: ClusterConfig TestKit
    HoldfastServerTests: HoldfastServer HoldfastTesting TestKit NIOEmbedded
    HoldfastClientTests: HoldfastClient HoldfastTesting TestConditions InMemoryTracing \
        MetricsTestKit
    HoldfastHummingbirdTests: HoldfastHummingbird HoldfastTesting TestKit NIOEmbedded
    HoldfastTokensTests: HoldfastTokens
    HoldfastAdminTests: HoldfastAdmin TestKit
    CheckersTests: Checkers
    SimulationTests: Simulation TestConditions
    ClusterTests: HoldfastTesting TestConditions TestKit devices-example phones-example holdfast \
        holdfastd
    """

let package = Package(
    name: "holdfast",
    // For the libraries, which need `UInt128`. The programs build on Linux only.
    platforms: [.macOS(.v15), .iOS(.v18), .tvOS(.v18), .watchOS(.v11), .visionOS(.v2)],
    products: [
        .library(name: "HoldfastClient", targets: ["HoldfastClient"]),
        .library(name: "HoldfastHummingbird", targets: ["HoldfastHummingbird"]),
        // For apps on phones.
        .library(name: "HoldfastTokens", targets: ["HoldfastTokens"]),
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
    targets: [
        .systemLibrary(name: "CLZ4", path: "Sources/C/CLZ4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(name: "CYAML", path: "Sources/C/CYAML", providers: [.apt(["libyaml-dev"])]),
        cTarget("CLogStore", linking: "sqlite3"), cTarget("CLua", linking: "lua5.4"),
        cTarget("CChecksum"), cTarget("CAllocator"),
        .target(name: "DiskFaults", path: "Tests/Tools/DiskFaults"),
    ] + [product, tools, tests].flatMap(targets)
)
target("devices-example")?.path = "docs/examples/Devices"
target("phones-example")?.path = "docs/examples/Phones"
target("phones-example")?.exclude = ["backend.py"]
target("HttpPort")?.resources =
    words(
        """
        dashboard.html dashboard.css dashboard.js applications.js attempts.js charts.js \
        elements.js events.js formats.js navigation.js nodes.js policies.js rates.js requests.js \
        sessions.js tiles.js verdict.js zones.js
        """
    )
    .map { .embedInCode("Dashboard/\($0)") }
target("RaftCoreTests")?.exclude = ["Transcripts"]
target("RequestsTests")?.exclude = ["access.txt"]
target("HoldfastServerTests")?.exclude = ["Http/access.txt"]
target("SimulationTests")?.exclude = ["failed-seeds.txt"]
target("CommandsTests")?.exclude = ["expensive.txt"]
target("ClusterTests")?.exclude = ["Released", "levels.txt"]

// With HOLDFAST_PROGRAMS=1 one `swift build` compiles just the two programs, side by side:
// `--product` can name only one.
if Context.environment["HOLDFAST_PROGRAMS"] == "1" { keepOnly("holdfast holdfastd") }

// With HOLDFAST_NO_HUMMINGBIRD=1 an application does not fetch Hummingbird and its dependencies. A
// trait cannot do this: it would take `HoldfastHummingbird` from applications with `traits: []`.
if Context.environment["HOLDFAST_NO_HUMMINGBIRD"] == "1" {
    keepOnly("HoldfastClient HoldfastTesting HoldfastTokens")
}

// With HOLDFAST_PURE=1 there are only the simulator, the checker, and the tests of the modules that
// they use: `scripts/mutate` builds them once for each mutation.
if Context.environment["HOLDFAST_PURE"] == "1" {
    keepOnly(
        "simulate check-history BytesTests FitnessTests KeyspaceTests NodeCoreTests PeerWireTests "
            + "ProxyCoreTests RaftCoreTests ReplicaTests RequestsTests RoutingTests "
            + "StateMachineTests"
    )
    package.traits = []
    package.dependencies = zip(package.dependencies, packages).compactMap { dependency, known in
        words(known.products).contains(where: words("ArgumentParser Logging NIOCore").contains)
            ? dependency : nil
    }
}

// With HOLDFAST_TEST (set by `scripts/test`) these modules are optimized in debug builds too, with
// assertions on, because their tests are CPU-bound. Any value but 1 names the targets to keep,
// since SwiftPM would build all tests before it runs one.
if let chosen = Context.environment["HOLDFAST_TEST"] {
    let optimized = needed(by: "simulate check-history TestKit")
    let flags = words("-O -assert-config Debug")
    for target in package.targets where optimized.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .debug)))
    }
    if chosen != "1" { keepOnly(chosen) }
}

func words(_ text: some StringProtocol) -> [String] {
    text.split(separator: " ").map { String($0) }
}

@MainActor func target(_ name: String) -> Target? { package.targets.first { $0.name == name } }

func cTarget(_ name: String, linking libraries: String...) -> Target {
    let settings = libraries.map { LinkerSetting.linkedLibrary($0) }
    return .target(name: name, path: "Sources/C/\(name)", linkerSettings: settings)
}

/// Creates a target for each module of a graph. A line without a colon names a folder.
func targets(_ graph: String) -> [Target] {
    var folder = ""
    return graph.split(separator: "\n").compactMap { line in
        guard line.contains(":") else {
            folder = String(line)
            return nil
        }
        let name = String(line.prefix { $0 != ":" })
        let target: Target =
            name.hasSuffix("Tests")
            ? .testTarget(name: name)
            : name == name.lowercased() ? .executableTarget(name: name) : .target(name: name)
        target.path = "\(folder)/\(name)"
        target.dependencies = words(line).dropFirst().map(dependency)
        target.swiftSettings =
            words("ExistentialAny MemberImportVisibility InternalImportsByDefault")
            .map { .enableUpcomingFeature($0) } + [.swiftLanguageMode(.v6)]
        return target
    }
}

func dependency(_ word: String) -> Target.Dependency {
    let name = word.filter { $0 != "?" }
    guard let other = packages.first(where: { words($0.products).contains(name) }) else {
        return .byName(name: name)
    }
    let package = String(other.repository.drop { $0 != "/" }.dropFirst())
    guard word != name else { return .product(name: name, package: package) }
    return .product(name: name, package: package, condition: .when(traits: [name]))
}

/// Returns the names of these targets and of all that they import.
@MainActor func needed(by roots: String) -> Set<String> {
    var waiting = words(roots)
    var found: Set<String> = []
    while let name = waiting.popLast() {
        guard found.insert(name).inserted else { continue }
        let dependencies = target(name)?.dependencies ?? []
        for case .byNameItem(let other, _) in dependencies { waiting.append(other) }
    }
    return found
}

@MainActor func keepOnly(_ roots: String) {
    let kept = needed(by: roots)
    package.products.removeAll { !words(roots).contains($0.name) }
    package.targets.removeAll { !kept.contains($0.name) }
}

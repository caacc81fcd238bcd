// A cluster of real processes on loopback, with its own ports and its own directory.

import ClusterConfig
import ClusterStatus
import Foundation
import Glibc
import HoldfastAdmin
import HoldfastClient
import HoldfastServer
import Logging
import Sealing
import Synchronization
import Testing
import Transport

final class TestCluster {
    let directory: String
    /// The nodes that it starts with.
    private(set) var configuration: ClusterConfiguration
    /// These nodes, and those that may be added.
    private(set) var grown: ClusterConfiguration
    let configurationPath: String
    /// The keys with which the nodes seal their files, unless the settings say otherwise.
    let keysPath: String
    let grownPath: String
    private var processes: [String: NodeProcess] = [:]
    private let ports: [UInt16]

    /// Small limits for the free space, since many clusters share one disk.
    static let disk = "disk: {low: 16MiB, reserve: 8MiB, ballast: 1MiB}"

    /// The setting with which the nodes also get Sentinel ports.
    static let sentinels = "sentinel-name: sessions"

    static let atRest = "at-rest: {keys-file: keys}"

    /// Creates the files of a cluster. `settings` are lines of its configuration.
    init(
        nodeCount: Int = 3,
        spareCount: Int = 0,
        groupCount: Int = 6,
        disk: String = TestCluster.disk,
        settings: [String] = []
    ) throws {
        directory = NSTemporaryDirectory() + "holdfast-cluster-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true,
            attributes: [.posixPermissions: 0o700]
        )
        let ports = try Self.freePorts((nodeCount + spareCount) * 5)
        self.ports = ports.map { UInt16($0) }
        configurationPath = directory + "/cluster.yaml"
        grownPath = directory + "/grown.yaml"
        keysPath = directory + "/keys"
        try KeyFile.write(KeyRing(active: .now), to: keysPath)
        let atRest = settings.contains { $0.hasPrefix("at-rest:") } ? [] : [Self.atRest]
        // So that keys reach all groups.
        let placement =
            settings.contains { $0.hasPrefix("database-0:") } ? [] : ["database-0: spread"]
        for (path, count) in [
            (configurationPath, nodeCount), (grownPath, nodeCount + spareCount),
        ] {
            let lines = ["groups: \(groupCount)", disk] + atRest + placement + settings
            let yaml = Self.yaml(lines, nodeCount: count, ports)
            try yaml.write(toFile: path, atomically: true, encoding: .utf8)
        }
        configuration = try ClusterConfiguration(path: configurationPath)
        grown = try ClusterConfiguration(path: grownPath)
        for node in grown.nodes { processes[node.name] = NodeProcess() }
    }

    private static func yaml(_ settings: [String], nodeCount: Int, _ ports: [Int]) -> String {
        var yaml = """
            cluster-id: 11111111222233334444555555555555
            reactors: 2

            """
        for line in settings { yaml += line + "\n" }
        yaml += "nodes:\n"
        for node in 1...nodeCount {
            let own = ports[(node - 1) * 5..<node * 5].map(String.init)
            yaml += """
                  - name: n\(node)
                    id: \(node)
                    host: 127.0.0.1
                    cluster-port: \(own[0])
                    standalone-port: \(own[1])
                    peer-port: \(own[2])
                    http-port: \(own[3])

                """
            if settings.contains(sentinels) { yaml += "    sentinel-port: \(own[4])\n" }
        }
        return yaml
    }

    /// Replaces text in the configuration, for the next startups.
    func reconfigure(_ old: String, _ new: String) throws {
        let yaml = try String(contentsOfFile: configurationPath, encoding: .utf8)
        guard yaml.contains(old) else {
            throw ProcessFailure(description: "the configuration has no '\(old)'")
        }
        try yaml.replacing(old, with: new)
            .write(toFile: configurationPath, atomically: true, encoding: .utf8)
    }

    /// Makes `configuration` follow `reconfigure`: a login with the keys needs the cluster's id.
    func readConfigurationAgain() throws {
        configuration = try ClusterConfiguration(path: configurationPath)
    }

    /// Replaces a node in the grown configuration by a new one with the same addresses.
    func putInPlace(of old: String, _ name: String, id: Int) throws {
        let yaml = try String(contentsOfFile: grownPath, encoding: .utf8)
        let node = try #require(grown.node(named: old))
        try yaml.replacing("name: \(old)\n", with: "name: \(name)\n")
            .replacing(" id: \(node.number)\n", with: " id: \(id)\n")
            .write(toFile: grownPath, atomically: true, encoding: .utf8)
        grown = try ClusterConfiguration(path: grownPath)
        processes[name] = NodeProcess()
    }

    /// Runs `body` on a running cluster, when there are permits for its nodes. Ends every process
    /// afterwards, whatever happens.
    static func with(
        nodeCount: Int = 3,
        spareCount: Int = 0,
        groupCount: Int = 6,
        settings: [String] = [],
        _ body: (TestCluster) async throws -> Void
    ) async throws {
        try await NodePermits.shared.hold(nodeCount + spareCount) {
            let cluster = try TestCluster(
                nodeCount: nodeCount,
                spareCount: spareCount,
                groupCount: groupCount,
                settings: settings
            )
            defer { cluster.remove() }
            for name in cluster.names { try cluster.start(name) }
            try await cluster.waitUntilReady()
            try await body(cluster)
        }
    }

    /// Does the same with a client of all nodes.
    static func withClient(
        nodeCount: Int = 3,
        spareCount: Int = 0,
        settings: [String] = [],
        _ body: (TestCluster, HoldfastClient) async throws -> Void
    ) async throws {
        try await with(
            nodeCount: nodeCount,
            spareCount: spareCount,
            settings: settings
        ) { cluster in
            try await cluster.withClient { client in try await body(cluster, client) }
        }
    }

    /// Runs `body` with a client that knows all nodes, including spare ones, and has a long
    /// deadline: the tests check whether a call is answered, not how soon, and some hosts take
    /// several times as long as others.
    func withClient(
        as credentials: HoldfastClient.Credentials? = nil,
        _ body: (HoldfastClient) async throws -> Void
    ) async throws {
        let seeds = grown.nodes.map { (host: $0.host, port: $0.clusterPort) }
        var configuration = HoldfastClient.Configuration(seeds: seeds)
        configuration.deadline = .seconds(60)
        configuration.credentials = credentials
        let current = try ClusterConfiguration(path: configurationPath)
        if current.transport?.clients == .tls {
            configuration.tls = .authority(pem: try Encryption.authorityPEM(of: current))
        }
        try await HoldfastClient.withClient(
            configuration: configuration,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { client in try await body(client) }
    }

    var names: [String] { configuration.nodes.map(\.name) }

    func start(
        _ name: String,
        flags: [String] = [],
        environment: [String: String] = [:]
    ) throws {
        let arguments = flags + arguments(name)
        try process(name).start(arguments, log: log(name), environment: environment)
    }

    /// Starts a node that is to be added, and waits until it answers.
    func startJoining(
        _ name: String,
        flags: [String] = ["--join"],
        knowing configuration: String? = nil
    ) async throws {
        var arguments = arguments(name)
        arguments[1] = configuration ?? grownPath
        try process(name).start(flags + arguments, log: log(name))
        let node = try #require(grown.node(named: name))
        try await wait(or: "\(name) cannot be asked\n\(try lastWords(of: name))") {
            (try? await NodeProbe.send(node, ["PING"])) != nil
        }
    }

    /// Writes a configuration that contains only this node. Returns its path.
    func configuration(ofAlone name: String) throws -> String {
        let node = try #require(grown.node(named: name))
        let yaml = try String(contentsOfFile: grownPath, encoding: .utf8)
        let parts = yaml.components(separatedBy: "  - name: ")
        let own = try #require(parts.first { $0.hasPrefix(node.name + "\n") })
        let path = directory + "/\(name)-alone.yaml"
        try (parts[0] + "  - name: " + own).write(toFile: path, atomically: true, encoding: .utf8)
        return path
    }

    /// Returns the arguments for `holdfastd`; the data directory is the third from the end.
    func arguments(_ name: String) -> [String] {
        [
            "--config", configurationPath, "--node", name, "--data", data(name), "--log-level",
            "notice",
        ]
    }

    func data(_ name: String) -> String { directory + "/" + name }

    /// Runs `holdfast members` to its end. Returns its exit code and output.
    func members(_ arguments: [String]) throws -> (code: Int32, text: String) {
        try holdfast(["members"] + arguments + ["--config", grownPath])
    }

    /// Runs `holdfast`, or another program, to its end. Returns its exit code and output.
    func holdfast(
        _ arguments: [String],
        program: String = "holdfast",
        environment: [String: String] = [:]
    ) throws -> (code: Int32, text: String) {
        let output = directory + "/holdfast-\(UUID().uuidString).out"
        let process = NodeProcess()
        try process.start(
            arguments,
            log: output,
            program: program,
            environment: environment
        )
        let code = process.wait()
        // Whether this line of standard error appears depends on the machine's speed.
        let notice = "holdfast: waiting for the cluster to answer\n"
        let text = try String(contentsOfFile: output, encoding: .utf8)
        return (code, text.replacingOccurrences(of: notice, with: ""))
    }

    /// Returns the log of a node since its first startup.
    func words(_ name: String) throws -> String {
        try String(contentsOfFile: log(name), encoding: .utf8)
    }

    func port(of name: String) throws -> Int {
        try #require(configuration.node(named: name)).standalonePort
    }

    func httpPort(of name: String) throws -> Int {
        try #require(configuration.node(named: name)?.httpPort)
    }

    /// Returns the port that redirects instead of forwarding.
    func clusterPort(of name: String) throws -> Int {
        try #require(configuration.node(named: name)).clusterPort
    }

    /// Returns the first answer. Asks for at least `minutes`, and then throws `complaint`.
    private func first<Answer>(
        minutes: Int = 1,
        or complaint: @autoclosure () throws -> String,
        _ ask: () async throws -> Answer?
    ) async throws -> Answer {
        // Each question may take seconds, too.
        let end = ContinuousClock.now + .seconds(300 * minutes)
        for _ in 0..<600 * minutes where ContinuousClock.now < end {
            if let answer = try await ask() { return answer }
            // Processes give no signal at this point, so ask again.
            try await Task.sleep(for: .milliseconds(100))
        }
        throw ProcessFailure(description: try complaint())
    }

    /// Waits until a condition is true.
    func wait(
        minutes: Int = 1,
        or complaint: @autoclosure () throws -> String = "not so after a minute",
        _ isTrue: () async throws -> Bool
    ) async throws {
        try await first(minutes: minutes, or: try complaint()) { try await isTrue() ? () : nil }
    }

    /// Returns how many groups the node leads.
    func groupsLed(by name: String) async -> Int {
        let status = await ClusterStatus.fetch(configuration)
        return (0..<status.groupCount).count { status.leader(of: $0)?.name == name }
    }

    /// Waits until the log of a node contains a text.
    func wait(for words: String, from name: String) async throws {
        try await wait(or: "\(name) did not say '\(words)': \(try self.words(name).suffix(500))") {
            try self.words(name).contains(words)
        }
    }

    /// Sends SIGKILL. Returns -9, or the exit code if the node had ended before.
    @discardableResult
    func crash(_ name: String) throws -> Int32 { try process(name).end(by: SIGKILL) }

    /// Sends SIGTERM. Returns the exit code.
    func terminate(_ name: String) throws -> Int32 { try process(name).end(by: SIGTERM) }

    /// Returns the exit code of a node that has ended by itself; `nil` while it runs.
    func ended(_ name: String) throws -> Int32? { try process(name).ended() }

    /// Waits until a node has ended by itself. Returns its exit code.
    func wait(_ name: String) throws -> Int32 { try process(name).wait() }

    /// Returns the names of a node's snapshots, by group, the newest last.
    func snapshots(at name: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: data(name) + "/snapshots")
            .filter { $0.hasSuffix(".snapshot") }
            .sorted()
    }

    /// Flips a bit in a group's newest snapshot: in the middle, or so many bytes before its end. A
    /// second call restores it.
    func spoilSnapshot(of group: Int, at name: String, fromEnd distance: Int? = nil) throws {
        let newest = try snapshots(at: name).last { Int($0.split(separator: "-")[0]) == group }
        try spoil(try #require(newest), at: name, fromEnd: distance)
    }

    /// Damages all snapshots of a group: a crash may have left an older one, which could replace
    /// the newest together with the log.
    func spoilAllSnapshots(of group: Int, at name: String) throws {
        let all = try snapshots(at: name).filter { Int($0.split(separator: "-")[0]) == group }
        #expect(!all.isEmpty)
        for snapshot in all { try spoil(snapshot, at: name) }
    }

    private func spoil(_ snapshot: String, at name: String, fromEnd distance: Int? = nil) throws {
        let file = URL(fileURLWithPath: data(name) + "/snapshots/" + snapshot)
        var bytes = try Data(contentsOf: file)
        bytes[distance.map { bytes.count - $0 } ?? bytes.count / 2] ^= 8
        try bytes.write(to: file)
    }

    /// Pauses a node, and waits until none of its threads runs: a signal takes its time.
    func freeze(_ name: String) throws {
        try signal(name, SIGSTOP)
        let tasks = "/proc/\(try process(name).pid)/task"
        for _ in 0..<10_000 {
            let threads = try FileManager.default.contentsOfDirectory(atPath: tasks)
            let areStopped = threads.allSatisfy { thread in
                let path = "\(tasks)/\(thread)/stat"
                // A thread that has ended does not run either.
                guard let text = try? String(contentsOfFile: path, encoding: .utf8) else {
                    return true
                }
                // The state follows the name, which is in brackets.
                let state = text.split(separator: ")").last?.prefix(2)
                return state == " T" || state == " Z"
            }
            if areStopped { return }
            usleep(100)
        }
        throw ProcessFailure(description: "\(name) does not stop")
    }

    func signal(_ name: String, _ number: Int32) throws { try process(name).signal(number) }

    /// Makes all nodes read keys and certificates again, and waits until each has logged `text`.
    func reload(saying text: String) async throws {
        func count(_ name: String) throws -> Int {
            try words(name).components(separatedBy: text).count
        }
        for name in names {
            let before = try count(name)
            try signal(name, SIGHUP)
            try await wait { try count(name) > before }
        }
    }

    /// Returns the memory of a node's process that is in RAM.
    func residentBytes(_ name: String) throws -> Int {
        let path = "/proc/\(try process(name).pid)/statm"
        let fields = try String(contentsOfFile: path, encoding: .utf8).split(separator: " ")
        guard fields.count > 1, let pages = Int(fields[1]) else {
            throw ProcessFailure(description: "\(path) is not as expected")
        }
        return pages * Int(getpagesize())
    }

    /// Returns which memory a core dump of the node would contain, with a bit for each kind.
    func coreFilter(_ name: String) throws -> String {
        let path = "/proc/\(try process(name).pid)/coredump_filter"
        return try String(contentsOfFile: path, encoding: .utf8)
    }

    func log(_ name: String) -> String { directory + "/" + name + ".log" }

    private func process(_ name: String) throws -> NodeProcess {
        try #require(processes[name])
    }

    /// Waits until every group has a leader that every node knows.
    func waitUntilReady() async throws {
        try await wait(or: "not ready after a minute\n" + names.map(lastWords).joined()) {
            await ClusterStatus.fetch(configuration).isReady
        }
    }

    /// Waits until a write through `name` is acknowledged.
    func waitUntilWritable(at name: String) async throws {
        try await wait {
            let client = try RawClient(port: port(of: name))
            client.send(command: ["SET", "probe", "1"])
            return client.line() == "+OK"
        }
    }

    private func lastWords(of name: String) throws -> String {
        "\(name): \(try words(name).suffix(500))\n"
    }

    /// A value so long that a few of them cause a checkpoint of the write-ahead log.
    static let filling = String(repeating: "x", count: 400 * 1024)

    /// Sets a key for each number, to the number and what follows it, through the first node.
    func write(_ keys: Range<Int>, followedBy filling: String = "") throws {
        let client = try RawClient(port: port(of: "n1"))
        for number in keys {
            let reply = client.set("key-\(number)", to: "\(number)" + filling)
            try #require(reply == "+OK", "key-\(number)")
        }
    }

    /// Checks, through `name`, the values that `write` has set.
    func expect(_ keys: Range<Int>, at name: String) throws {
        let client = try RawClient(port: port(of: name))
        for number in keys {
            client.send(command: ["GET", "key-\(number)"])
            #expect(client.bulk() == "\(number)", "key-\(number) at \(name)")
        }
    }

    /// Returns the node that leads a key.
    func leader(of key: String) async throws -> String {
        try await first(or: "nobody leads \(key)") {
            let status = await ClusterStatus.fetch(configuration)
            return status.leader(of: status.group(of: key))?.name
        }
    }

    /// Sends a command to the leader of a key, on a new connection, and reads one line. Leadership
    /// may move at any time: a node that redirects has done nothing, so the next leader is asked.
    func askLeader(
        of key: String,
        _ command: [String]
    ) async throws -> (leader: String, client: RawClient, line: String?) {
        try await first(or: "every leader of \(key) redirects") {
            let name = try await leader(of: key)
            let client = try RawClient(port: clusterPort(of: name))
            client.send(command: command)
            let line = client.line()
            return line?.hasPrefix("-MOVED") == true ? nil : (name, client, line)
        }
    }

    /// Ends every process, and removes the files.
    func remove() {
        for process in processes.values { process.end(by: SIGKILL) }
        Self.given.withLock { $0.subtract(ports) }
        do {
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            print("left behind: \(directory): \(error)")
        }
    }

    /// The ports of the clusters of this process: they stay reserved while a node is down.
    private static let given = Mutex<Set<UInt16>>([])

    /// Returns unused ports. All are held until enough are found, so that none is returned twice.
    /// They are below the ranges of `holdfast dev --port 0` and of outgoing connections: either
    /// would sooner or later take the port of a node that is down.
    static func freePorts(_ count: Int) throws -> [Int] {
        var sockets: [Int32] = []
        defer { for socket in sockets { close(socket) } }
        var ports: [Int] = []
        for _ in 0..<1_000 where ports.count < count {
            // No node that is started meanwhile may inherit the socket, and hold the port while it
            // runs.
            let handle = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            sockets.append(handle)
            let port = UInt16.random(in: 10_000..<24_000)
            // This check comes first: a node that is down must not find its port in use, however
            // briefly.
            if given.withLock({ $0.insert(port).inserted }), bind(handle, port) {
                ports.append(Int(port))
            }
        }
        guard ports.count == count else { throw ProcessFailure(description: "no free ports") }
        return ports
    }

    private static func bind(_ handle: Int32, _ port: UInt16) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        let length = socklen_t(MemoryLayout<sockaddr_in>.size)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                Glibc.bind(handle, generic, length) == 0
            }
        }
    }
}

extension ClusterStatus {
    /// Queries the nodes without checking their cluster id: `TestCluster.configuration` keeps the
    /// initial id when a test changes it with `reconfigure`.
    static func fetch(_ configuration: ClusterConfiguration) async -> ClusterStatus {
        var cluster = KnownCluster(configuration)
        cluster.admitsOtherClusters = true
        return await fetch(cluster)
    }
}

extension MembershipView {
    static func fetch(_ configuration: ClusterConfiguration) async -> MembershipView {
        await fetch(KnownCluster(configuration))
    }
}

extension HoldfastClient {
    /// Returns how many of the sessions are valid.
    func countValid(_ tokens: [SessionToken]) async throws -> Int {
        var count = 0
        for token in tokens {
            if case .valid = try await sessions.validate(token) { count += 1 }
        }
        return count
    }
}

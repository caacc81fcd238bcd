// Unpacks an archive of Tests/ClusterTests/Released into a test cluster. The release after which
// the archive is named has written its data.

import Bytes
import Foundation
import TestKit
import Testing

/// The files of an archive. `Expected` is the content of its `expected.json`.
struct ReleasedArchive<Expected: Decodable> {
    let directory: String
    let expected: Expected
    /// Sets the nodes' clock to a few seconds after the data was written, when no session, mark,
    /// event or device had expired yet.
    let environment: [String: String]
    private let cluster: TestCluster

    /// Unpacks the archive, and gives its keys to `cluster`, which must not run yet.
    init(_ name: String, for cluster: TestCluster) throws {
        let archive = URL.checkout("Tests/ClusterTests/Released/\(name).tar.gz").path
        let tar = try Process.run(
            URL(fileURLWithPath: "/bin/tar"),
            arguments: ["xzf", archive, "-C", cluster.directory]
        )
        tar.waitUntilExit()
        self.cluster = cluster
        directory = cluster.directory + "/" + name
        let path = directory + "/expected.json"
        let file = try Data(contentsOf: URL(fileURLWithPath: path))
        expected = try JSONDecoder().decode(Expected.self, from: file)
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        let written = try #require(attributes[.modificationDate] as? Date)
        environment = [
            "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"),
            "CLOCK_FAULT_SECONDS": "\(Int(written.timeIntervalSinceNow) + 5)",
        ]
        try FileManager.default.removeItem(atPath: cluster.keysPath)
        try FileManager.default.copyItem(atPath: directory + "/keys", toPath: cluster.keysPath)
    }

    var configurationPath: String { directory + "/config.yaml" }

    func data(_ name: String) -> String { directory + "/data/" + name }

    /// Gives the cluster the archive's id and data directories. The addresses are new.
    func putInPlace() throws {
        let yaml = try String(contentsOfFile: configurationPath, encoding: .utf8)
        let id = try #require(yaml.split(separator: "\n").first { $0.hasPrefix("cluster-id: ") })
        try cluster.reconfigure("cluster-id: 11111111222233334444555555555555", String(id))
        try cluster.readConfigurationAgain()
        for name in cluster.names {
            try FileManager.default.moveItem(atPath: data(name), toPath: cluster.data(name))
        }
    }

    func start(_ names: [String]) throws {
        for name in names { try cluster.start(name, environment: environment) }
    }

    /// Restores a backup on all nodes, and starts them.
    func restore(_ file: String) async throws {
        for name in cluster.names {
            let (code, text) = try cluster.restore(name, from: file)
            #expect(code == 0 && !text.contains("finalize"), "\(text)")
        }
        try start(cluster.names)
        try await cluster.waitUntilReady()
    }

    /// Waits until `level` is the lowest level of all groups on all nodes.
    func waitForLevel(_ level: ClusterLevel) async throws {
        let command = ["upgrade", "status", "--json", "--config", cluster.configurationPath]
        var text = ""
        try await cluster.wait(or: "not at level \(level): \(text)") {
            text = try cluster.holdfast(command).text
            return text.contains("\"level\":\(level),\"latest\":\(ClusterLevel.latest)")
        }
    }

    /// Runs `holdfast upgrade finalize`. Returns its exit code and output.
    func finalize() throws -> (code: Int32, text: String) {
        try cluster.holdfast(["upgrade", "finalize", "--config", cluster.configurationPath])
    }
}

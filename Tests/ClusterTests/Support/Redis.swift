// Runs real Redis servers for the tests of `holdfast import` and `export`.

import Foundation
import TestConditions
import Testing

/// A Redis server, which ends with this object. `REDIS_SERVER` names another program.
final class Redis {
    let port: Int
    let busPort: Int
    private let process = Process()

    var url: String { "redis://127.0.0.1:\(port)" }

    init(_ cluster: TestCluster, _ options: String = "") async throws {
        let ports = try TestCluster.freePorts(2)
        (port, busPort) = (ports[0], ports[1])
        process.executableURL = try URL(
            filePath: ProcessInfo.processInfo.environment["REDIS_SERVER"]
                ?? installed("redis-server")
        )
        let line =
            "--port \(port) --cluster-port \(busPort) --bind 127.0.0.1 --logfile \(port).log "
            + "--cluster-config-file \(port).conf \(options)"
        process.arguments = ["--dir", cluster.directory, "--save", ""] + words(line)
        try process.run()
        try await cluster.wait { (try? RawClient(port: ports[0])) != nil }
    }

    /// Returns a way to this server that sends `commands` just before a client's SCAN with this
    /// number, or without commands cuts the connection there. An import's first SCAN is a probe.
    func relay(atScan number: Int, _ commands: String? = nil) throws -> Relay {
        var scans = 0
        return try Relay(to: port) { [port] request in
            guard request.contains("\r\nSCAN\r\n") else { return true }
            scans += 1
            guard scans == number else { return true }
            return commands.flatMap { try? ask(port, $0) } != nil
        }
    }

    func fill(_ count: Int) throws {
        try ask(port, "MSET" + (0..<count).map { " k\($0) 1" }.joined())
    }

    deinit { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
}

extension Relay {
    var url: String { "redis://127.0.0.1:\(port)" }
}

func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

/// Sends commands that are separated by `; `, and returns the first line of each reply's value.
@discardableResult
func ask(_ port: Int, _ lines: String) throws -> String {
    try lines.split(separator: "; ").map { line in
        let client = try RawClient(port: port, seconds: 60)
        client.send(command: words(String(line)))
        let reply = client.line() ?? ""
        return reply.hasPrefix("$") && reply != "$-1" ? client.line() ?? "" : reply
    }.joined(separator: " ")
}

extension TestCluster {
    /// Returns the URL and the options for the user `r`, whose password is `secret`.
    func reader(at port: Int, side: String = "source") throws -> String {
        try "secret".write(toFile: data("password"), atomically: true, encoding: .utf8)
        return "redis://r@127.0.0.1:\(port) --\(side)-password-file \(data("password"))"
    }

    static func withNode(_ body: (TestCluster, Int) async throws -> Void) async throws {
        try await with(nodeCount: 1) { cluster in
            let port = try cluster.port(of: "n1")
            try await cluster.wait { (try? ask(port, "IMPORT.END")) == ":0" }
            try await body(cluster, port)
        }
    }

    /// Runs `import` or `export`, and expects this exit code and text, and no secret.
    @discardableResult
    func copying(
        _ line: String,
        _ code: Int32,
        _ text: String,
        environment: [String: String] = [:],
        at location: SourceLocation = #_sourceLocation
    ) throws -> String {
        let arguments = line.components(separatedBy: " ") + ["--config", configurationPath]
        let result = try holdfast(arguments, environment: environment)
        #expect(
            result.code == code && result.text.contains(text),
            "\(line): \(result)",
            sourceLocation: location
        )
        #expect(!result.text.contains("secret"), sourceLocation: location)
        return result.text
    }

    @discardableResult
    func importing(
        _ line: String,
        _ code: Int32,
        _ text: String,
        at location: SourceLocation = #_sourceLocation
    ) throws -> String { try copying("import \(line)", code, text, at: location) }
}

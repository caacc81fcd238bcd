// A cluster with the applications `shop` (databases 2 and 1) and `blog` (3), beside `default`. Each
// has one user of its own name.

import ClusterConfig
import Foundation
import Testing

struct Company {
    /// The tests repeat no request, so they cannot bear an election. In a debug build, a node's
    /// first login can take as long as the default time for one.
    static let timing = "timing: {election: 3s, parking: 60s, commit: 60s}"

    let cluster: TestCluster
    private(set) var passwords: [String: String] = [:]

    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        try tool("apps add shop --databases 2,1")
        try tool("apps add blog --databases 3")
        for name in ["shop", "blog", "default"] { try addUser(name, "--role app --app \(name)") }
    }

    mutating func addUser(_ name: String, _ options: String) throws {
        passwords[name] = try tool("users add \(name) --quiet \(options)").trimmingCharacters(
            in: .newlines
        )
    }

    /// Runs the tool, and returns its output.
    @discardableResult
    func tool(
        _ line: String,
        as user: String? = nil,
        exits code: Int32 = 0,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> String {
        let login = user.map { ["HOLDFAST_USER": $0, "HOLDFAST_PASSWORD": passwords[$0] ?? ""] }
        let result = try cluster.holdfast(
            line.split(separator: " ").map(String.init) + ["--config", cluster.configurationPath],
            environment: login ?? [:]
        )
        try #require(result.code == code, "\(line): \(result.text)", sourceLocation: sourceLocation)
        return result.text
    }

    func connect(_ user: String, to node: String = "n1", standalone: Bool = true) throws
        -> RawClient
    {
        let ports = try #require(cluster.configuration.node(named: node))
        let port = standalone ? ports.standalonePort : ports.clusterPort
        let client = try RawClient(port: port, seconds: 30)
        try #require(try client.ask(["AUTH", user, passwords[user] ?? ""]) == ["OK"])
        return client
    }

    func request(
        _ path: String,
        as user: String?,
        _ headers: [String] = [],
        body: String? = nil,
        type: String = "application/json"
    ) throws -> HttpTests.Reply {
        var lines = [
            "\(body == nil ? "GET" : "POST") \(path) HTTP/1.1", "Host: a", "Connection: close",
        ]
        if let user {
            let login = Data("\(user):\(passwords[user] ?? "")".utf8).base64EncodedString()
            lines.append("Authorization: Basic \(login)")
        }
        if let body { lines += ["Content-Type: \(type)", "Content-Length: \(body.utf8.count)"] }
        let head = (lines + headers).map { $0 + "\r\n" }.joined()
        return try HttpTests.send(head + "\r\n" + (body ?? ""), to: "n1", cluster)
    }
}

extension [String] {
    /// Returns a value of a flattened map.
    subscript(after name: String) -> String {
        firstIndex(of: name).flatMap { dropFirst($0 + 1).first } ?? ""
    }
}

// Which node of the configuration a process runs if its command line names none.

import ClusterConfig
import NodeBasics
import Testing

@testable import Transport

@Suite("The choice of the node")
struct NodeChoiceTests {
    /// Returns the chosen name, or the exit code and message. `nodes` are `NAME=HOST`. The hosts in
    /// `own` have an address of the machine, and those that end in `.invalid` have none at all.
    private func choice(_ nodes: String, on name: String, own: [String] = []) throws -> String {
        var yaml =
            "cluster-id: 11111111222233334444555555555555\nat-rest: {encryption: off}\nnodes:\n"
        for (index, node) in nodes.split(separator: " ").enumerated() {
            let (parts, id) = (node.split(separator: "="), index + 1)
            yaml += "  - {name: \(parts[0]), id: \(id), host: '\(parts[1])', cluster-port: \(id)1, "
            yaml += "standalone-port: \(id)2, peer-port: \(id)3}\n"
        }
        let machine = Machine(name: name) { $0.hasSuffix(".invalid") ? nil : own.contains($0) }
        let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        do {
            return try NodeChoice(on: machine, in: configuration).require().node.name
        } catch let reason {
            return "\(reason.exitCode) \(reason.message)"
        }
    }

    @Test("is the only node, the one with the machine's name, or the one whose host it is")
    func one() throws {
        #expect(try choice("n1=a", on: "x") == "n1")
        #expect(try choice("a=10.0.0.1 b=10.0.0.2", on: "B.example.com") == "b")
        #expect(try choice("a=127.0.0.1 b=127.0.0.1", on: "b", own: ["127.0.0.1"]) == "b")
        #expect(try choice("n1=10.0.0.1 n2=10.0.0.2", on: "10", own: ["10.0.0.2"]) == "n2")
        #expect(try choice("n1=a.x n2=b.x.", on: "B.x") == "n2")
        #expect(try choice("n1=a.x n2=b.x", on: "b") == "n2")
        #expect(try choice("n1=a.invalid n2=b", on: "b.x") == "n2")
        #expect(try choice("n1=db.east n2=db.west", on: "db", own: ["db.west"]) == "n2")
        // A pod may get the address that the record of another pod still has.
        #expect(try choice("h-0=h-0.svc h-1=h-1.invalid", on: "h-1", own: ["h-0.svc"]) == "h-1")
    }

    @Test("is refused, with the cause and the remedy, if it would be a guess")
    func noGuess() throws {
        let cases = [
            (
                try choice("n1=n2 n2=n3", on: "n2"),
                "64 this machine has the name of n2, but is the host of n1"
            ),
            (
                try choice("n1=::1 n2=::1 n3=c", on: "x", own: ["::1"]),
                "64 this machine is the host of n1, n2."
            ),
            (
                try choice("n1=db.east n2=db.west", on: "db"),
                "64 this machine is the host of n1, n2"
            ),
            (try choice("n1=db.east n2=db.west", on: "db.north"), "64 no node has the name or"),
            (try choice("n1=10.0.0.1 n2=11.0.0.2", on: "10"), "64 no node has the name or"),
            (try choice("n1=a n2=b.invalid", on: "x"), "69 no node has the name or"),
        ]
        for (text, start) in cases {
            #expect(text.hasPrefix(start) && text.contains("--node or HOLDFAST_NODE"), "\(text)")
        }
    }
}

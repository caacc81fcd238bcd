// Implements `holdfast report`: writes one file with what a bug report needs.
//
// It must never write a secret, a session's id, a subject, or the address of a client.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastWire
import LogStore
import NodeBasics
import Sealing

struct ReportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract:
            "Writes the status, settings, metrics and recent warnings of all nodes to a file.",
        discussion: """
            The file is JSON. It has the names and addresses of nodes, and the names of \
            applications, but no key, password, session id, subject or address of a client. It \
            says which nodes did not answer. The role 'monitor' is enough. Exit codes: 0 written, \
            69 no node could be reached, 74 the file exists or cannot be written.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(
        help: "The new file, or - for standard output (default: holdfast-report-TIME.json).",
        completion: .file()
    )
    var file: String?

    func run() async throws {
        let now = CreationTime.now
        let path = file ?? "holdfast-report-\(now.unixSeconds).json"
        guard path == "-" || access(path, F_OK) != 0 else {
            throw FatalReason.disk("\(path) exists; name a new file")
        }
        let known = await cluster.connect().withAllMembers()
        let status = await ClusterStatus.fetch(known)
        let nodes = await known.nodes.askEach { await Self.part(of: $0, in: known) }
            .map { ($0.name, $1) }.sorted { $0.0 < $1.0 }
        let report: JSON = [
            "time": .number(now.unixSeconds), "tool": .text(Release.version),
            "verdict": .text(ClusterVerdict(status).text),
            "status": status.withoutClientAddresses.json, "nodes": .object(nodes),
        ]
        let text = Self.withoutOutput(report).encoded
        guard path != "-" else { return printOutput(text) }
        do {
            try DurableFile.replace(path, with: Array((text + "\n").utf8))
        } catch {
            throw FatalReason.disk("\(error)")
        }
        let answered = nodes.count { _, part in
            guard case .object(let members) = part else { return false }
            return !members.contains { $0.key == "problem" }
        }
        printOutput("wrote \(path); \(answered) of \(nodes.count) nodes answered")
    }

    private static func part(of node: NodeConfiguration, in cluster: KnownCluster) async -> JSON {
        let reply: RESPValue
        do {
            try await cluster.identify(node)
            let connection = cluster.connect(to: node)
            defer { connection.close() }
            reply = try await connection.ask("HOLDFAST", "REPORT")
        } catch {
            return ["problem": .text("\(error)")]
        }
        let fields = ReplyFields(reply)
        let samples = (fields.text("metrics") ?? "").utf8.split(separator: UInt8(ascii: "\n"))
            .filter { $0.first != UInt8(ascii: "#") }
        var warnings: [JSON] = []
        if case .array(let items)? = fields["warnings"] {
            warnings = items.map { object($0, nested: "details") }
        }
        return [
            "settings": object(fields["settings"] ?? .null), "warnings": .list(warnings),
            "metrics": .list(samples.map { .text(String(decoding: $0, as: UTF8.self)) }),
        ]
    }

    /// A keys command may also have failed for this process.
    private static func withoutOutput(_ json: JSON) -> JSON {
        switch json {
        case .text(let text): .text(KeySourceError.withoutOutput(text))
        case .list(let items): .list(items.map(withoutOutput))
        case .object(let members): .object(members.map { ($0, withoutOutput($1)) })
        case .null, .flag, .integer: json
        }
    }

    /// RESP2 sends a map as an array, so only the caller knows which values are maps too.
    private static func object(_ value: RESPValue, nested: String? = nil) -> JSON {
        let fields = ReplyFields(value)
        return .object(
            fields.names.map { name in
                if name == nested { return (name, object(fields[name] ?? .null)) }
                return (
                    name, fields.number(name).map(JSON.number) ?? .text(fields.text(name) ?? "")
                )
            }
        )
    }
}

// A user of one application tries every row of the command table, and every endpoint of the HTTP
// API, on the data of another. The requests are generated, so a new command is tried too.

import Commands
import Foundation
import HoldfastWire
import Secrets
import TestConditions
import Testing

@testable import SessionAPI

@Suite("Applications are apart", .realTime, .serialized)
struct IsolationTests {
    /// Is in all that only the victim may see.
    private static let secret = "confidential"

    private struct Victim {
        let client: RawClient
        let listener: RawClient
        let database: String
        var names: [String: String]

        init(_ user: String, database: String, _ company: Company) throws {
            (client, listener) = (try company.connect(user), try company.connect(user, to: "n2"))
            self.database = database
            try client.ask("CLIENT SETNAME \(secret)")
            try listener.ask("CLIENT SETNAME \(secret)")
            try listener.ask("SUBSCRIBE name \(secret)")
            let options = "IP \(secret) DEVICE \(secret) SET field \(secret)"
            let browser = try client.ask("SESSION CREATE alice \(options)")
            let phone = try client.ask("SESSION CREATE alice REFRESH \(options)")
            try #require(browser[0] == "id" && phone[0] == "id", "\(browser) \(phone)")
            names = [
                "id": browser[after: "id"], "handle": browser[after: "handle"],
                "token": phone[after: "refresh-token"],
            ]
            for line in ["SET name \(secret)", "SET \(secret) 1", "HSET hash field \(secret)"] {
                try client.ask(line)
            }
            try client.ask("SESSION ATTACH hash alice DEVICE \(secret)")
        }

        func state() throws -> [[String]] {
            try [
                "SESSION LIST alice", "SESSION HISTORY alice", "SESSION EVENTS *", "DBSIZE",
                "SESSION VALIDATE \(names["id"] ?? "") NOTOUCH GETALL", "GET name", "PTTL name",
                "HGETALL hash",
            ]
            // A cursor also moves with the events of others, and they make a page partial.
            .map { try client.ask($0).prefix { $0 != "partial" } }
            .map { $0.filter { !$0.contains(".") || !$0.contains("-") } }
        }
    }

    /// Returns a row's arguments: the shortest request, and one with each option that has a name.
    private static func requests(_ syntax: CommandSyntax, _ names: [String: String]) -> [[String]] {
        func words(_ argument: CommandSyntax.Argument) -> [[String]] {
            let keyword = argument.keyword.map { [$0] } ?? []
            let own: [[String]] =
                switch argument.kind {
                case .keyword: [[]]
                case .key: [["name"], ["hash"]]
                case .string: [[names[argument.name] ?? "1"]]
                case .oneof: argument.parts.flatMap(words)
                case .block: variants(argument.parts)
                }
            return own.map { keyword + $0 }
        }
        func variants(_ arguments: [CommandSyntax.Argument]) -> [[String]] {
            let choices = arguments.map { ($0.isOptional ? [[]] : []) + words($0) }
            return [choices.flatMap { $0[0] }]
                + choices.indices.flatMap { varied in
                    choices[varied].dropFirst().map { other in
                        choices.indices.flatMap { $0 == varied ? other : choices[$0][0] }
                    }
                }
        }
        return variants(syntax.arguments).map { syntax.path + $0 }
    }

    /// Returns the replies to all requests, each with its first words.
    private func attack(
        _ victim: Victim,
        as user: String,
        _ company: Company,
        _ more: [String: String] = [:],
        rows: (CommandSpec) -> Bool = { _ in true }
    ) throws -> [(request: [String], reply: [String])] {
        var names = [
            "subject": "alice", "field": "field", "channel": "name", "pattern": "*", "cursor": "0",
            "database": victim.database, "name": victim.database == "0" ? "default" : "shop",
            "script": "return redis.call('get', 'name')", "numkeys": "0", "seconds": "1000",
            "section": "everything", "version": "2", "guest-id": victim.names["id"] ?? "",
        ]
        names.merge(victim.names.merging(more) { $1 }) { $1 }
        let all = CommandTable.all.flatMap { $0.subcommands.isEmpty ? [$0] : $0.leaves }
        var replies: [(request: [String], reply: [String])] = []
        for (number, command) in all.enumerated() where rows(command) {
            let row = command.row
            // One of two nodes does not lead the group, and must forward.
            let isRouted = command.scope == .sessions || number % 8 == 0
            for node in isRouted ? ["n1", "n2"] : ["n\(1 + number % 3)"] {
                let isKeyed = command.scope == .database || command.scope == .sessions
                var client = try company.connect(user, to: node)
                for request in Self.requests(row.syntax, names) {
                    if !isKeyed { client = try company.connect(user, to: node) }
                    try client.ask("SELECT \(victim.database)")
                    replies.append((request, try client.ask(request)))
                    guard row.redis != nil else { continue }
                    try client.ask("MULTI")
                    try client.ask(request)
                    replies.append((request, try client.ask("EXEC")))
                    let script =
                        "redis.pcall('select', \(victim.database)) return redis.call(unpack(ARGV))"
                    replies.append((request, try client.ask(["EVAL", script, "0"] + request)))
                }
            }
        }
        return replies
    }

    private func attackByHTTP(_ victim: Victim, as user: String, _ company: Company) throws
        -> [String]
    {
        let own: [String: Any] = [
            "id": victim.names["id"] ?? "", "guest_id": victim.names["id"] ?? "",
            "token": victim.names["token"] ?? "", "refresh_token": victim.names["token"] ?? "",
            "handle": victim.names["handle"] ?? "", "handles": [victim.names["handle"] ?? ""],
            "subject": "alice", "name": "field", "names": ["field"], "fields": ["field": "1"],
            "lease_ms": 1_000, "fence": 1, "challenge": String(repeating: "0", count: 32),
        ]
        var replies: [HttpTests.Reply] = []
        for endpoint in Endpoint.all {
            let members = endpoint.members.filter { $0.isRequired || $0.name == "guest_id" }
            var bodies = [own.filter { name, _ in members.contains { $0.name == name } }]
            for name in ["id", "handle", "refresh_token"]
            where bodies[0].isEmpty && endpoint.members.contains(where: { $0.name == name }) {
                bodies.append(own.filter { $0.key == name })
            }
            for body in bodies {
                let text = String(
                    decoding: try JSONSerialization.data(withJSONObject: body),
                    as: UTF8.self
                )
                replies.append(try company.request(endpoint.path, as: user, body: text))
            }
        }
        for endpoint in OAuthEndpoint.allCases {
            for token in victim.names.values {
                let form = "application/x-www-form-urlencoded"
                replies.append(
                    try company.request(
                        endpoint.rawValue,
                        as: user,
                        body: "token=\(token)",
                        type: form
                    )
                )
            }
        }
        #expect(replies.count { $0.status == 400 } <= 4, "the requests must be well-formed")
        return replies.map(\.text)
    }

    @Test(
        "a user learns and changes nothing, directly, forwarded, in a transaction or in a script",
        arguments: [("default", "shop", "2"), ("blog", "default", "0")]
    )
    func apart(user: String, owner: String, database: String) async throws {
        let settings = ["database-0: together", Company.timing]
        try await TestCluster.with(settings: settings) { cluster in
            let company = try Company(cluster)
            let victim = try Victim(owner, database: database, company)
            let before = try victim.state()
            #expect(before.count { $0.contains(Self.secret) } == 6)

            let replies = try attack(victim, as: user, company)
            #expect(replies.count > 1_000)
            for (request, reply) in replies {
                #expect(!reply.joined().contains(Self.secret), "\(request)")
            }
            for text in try attackByHTTP(victim, as: user, company) {
                #expect(!text.contains(Self.secret) && !text.contains("\"active\":true"))
            }
            #expect(try victim.state() == before)
            try victim.client.ask("PUBLISH name own")
            #expect(try victim.listener.reply() == ["subscribe", Self.secret, "2"])
            #expect(try victim.listener.reply() == ["message", "name", "own"])

            // Another application's id is answered like one that was never issued.
            let fake = SystemSecrets().mint(slot: HashSlot.of("alice".utf8.map(\.self)))
            let fakes = ["id": fake.text, "handle": String(fake.text.prefix(22))]
            let takesID = { (command: CommandSpec) in
                command.scope == .sessions && !command.row.syntax.text.contains(" subject [")
                    && command.row.syntax.text.contains(/\b(id|handle)\b/)
            }
            let real = try attack(victim, as: user, company, rows: takesID)
            let other = try attack(victim, as: user, company, fakes, rows: takesID)
            #expect(real.count > 50 && real.map(\.reply) == other.map(\.reply))
            let empty = try attack(
                victim,
                as: user,
                company,
                ["id": "", "handle": ""],
                rows: takesID
            )
            #expect(empty.count == real.count)

            // The same requests of its own user must be noticed.
            let inside = try attack(victim, as: owner, company) { command in
                ["GET", "SESSION LIST", "SESSION REVOKE"].contains {
                    command.row.syntax.text.hasPrefix($0 + " ")
                }
            }
            #expect(inside.count { $0.reply.contains(Self.secret) } >= 3)
            #expect(try victim.state() != before)
        }
    }
}

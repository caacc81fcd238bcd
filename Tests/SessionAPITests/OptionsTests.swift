// Compares the options in the rows of SESSION with the HTTP API.

import Commands
import HoldfastWire
import Testing

@testable import SessionAPI

@Suite("Options in all layers")
struct OptionsTests {
    /// What the HTTP API leaves out, and why.
    private static let leftOut = [
        "create ID": "Idempotency-Key does the same", "rotate ID": "Idempotency-Key does the same",
        "validate CONFIRMED": "the node confirms", "refresh CONFIRMED": "the node confirms",
        "refresh KEY": "only for /auth/refresh", "refresh ISSUED": "only for /auth/token",
        "bind": "only for /auth/bind", "events SLOT": "only between nodes",
        "attach": "the API has no keys", "key": "the API has no keys",
    ]

    private let commands = CommandTable.all.filter { $0.name == "session" }.flatMap(\.leaves)

    /// Returns the keywords that begin an option, as opposed to those that are its values.
    private static func options(in arguments: [CommandSyntax.Argument]) -> [String] {
        arguments.filter { $0.kind != .oneof || $0.isOptional }.flatMap {
            ($0.keyword.map { [$0] } ?? []) + options(in: $0.parts)
        }.filter { $0 != "*" }
    }

    @Test("each option of a row is in the HTTP API, or is listed as left out")
    func http() {
        var missing: Set<String> = []
        for command in commands {
            let endpoints = Endpoint.all.filter { $0.command[1].elementsEqual(command.name.utf8) }
            let offered = Set(
                endpoints.flatMap {
                    $0.members.flatMap { ($0.keyword ?? "").split(separator: " ").map(String.init) }
                        + ($0.keyUse == nil ? [] : ["REQ"])
                }
            )
            let options = Set(Self.options(in: command.row.syntax.arguments))
            #expect(offered.isSubset(of: options), "\(command.name)")
            let others = options.subtracting(offered).map { "\(command.name) \($0)" }
            missing.formUnion(endpoints.isEmpty ? [command.name] : others)
        }
        #expect(missing.symmetricDifference(Self.leftOut.keys) == [])
    }

    @Test("each command that takes a client's address also takes its agent and place")
    func client() {
        // A key has no places.
        let options = commands.filter { $0.name != "attach" }.map {
            Set(Self.options(in: $0.row.syntax.arguments))
        }.filter {
            $0.contains("IP")
        }
        #expect(options.count >= 4)
        #expect(options.allSatisfy { $0.isSuperset(of: ["AGENT", "PLACE"]) })
    }
}

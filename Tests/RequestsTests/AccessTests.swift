// Sends every command as every caller to a node at every stage, and compares with `access.txt`.

import Bytes
import HoldfastWire
import RaftCore
import StateMachine
import TestKit
import Testing

@testable import Commands
@testable import Requests

@Suite("Access")
struct AccessTests {
    private static let callers = [
        "remote", "local", "named", "check", "app", "shop", "support", "monitor", "backup",
        "operator",
        "keys", "ex-node",
    ]
    private static let situations = [
        (NodeStage.member, "keyless open protected users apps"),
        (.starting, "keyless open protected apps"), (.removed, "keyless open protected apps"),
        (.leaving, "open protected apps"),
    ].flatMap { stage, clusters in clusters.split(separator: " ").map { (stage, String($0)) } }

    /// The requests whose arguments matter. Any other row gets a 1 for each value.
    private static let examples = """
        EVAL a 0,EVALSHA a 0,EVAL_RO a 0,EVALSHA_RO a 0,SELECT 0,SELECT 1,SCAN 0,DEL a,DEL a b,\
        SESSION VALIDATE id,SESSION VALIDATE malformed,SESSION RENEW id,SESSION ROTATE id,\
        SESSION REFRESH token,SESSION REVOKE id,SESSION GET id,SESSION SET id a 1,\
        SESSION UNSET id a,SESSION TAKE id a,SESSION LOCK id 1,SESSION UNLOCK id 1,\
        SESSION REVOKEALL a,SESSION REVOKEALL a WHERE a 1,SESSION REVOKEALL a UPTO a 1,\
        SESSION LIST a,SESSION LIST a FIELDS 1 a,\
        SESSION CHALLENGE id,SESSION ALIVE handle,SESSION ALIVE TOUCH handle,SESSION EVENTS *,\
        HELLO 3,HELLO 3 AUTH a b,HELLO 3 APP shop,AUTH a b,AUTH \(NodeNames.user) b,\
        CLIENT SETINFO lib-name a,CLIENT NO-EVICT ON,CLIENT NO-TOUCH ON,\
        CONFIG SET notify-keyspace-events gxE,HOLDFAST MEMBERS ADD 0 4 a,\
        HOLDFAST POLICY SET a,HOLDFAST POLICY SET a REVISION 1 SLOT 0,HOLDFAST POLICY END a,\
        HOLDFAST POLICY END a SLOT 0,HOLDFAST POLICY LIST,HOLDFAST POLICY LIST SLOT 0,\
        HOLDFAST SESSION-KEYS ADD a,HOLDFAST SESSION-KEYS ADD a SLOT 0,HOLDFAST UPGRADE FINALIZE,\
        HOLDFAST UPGRADE FINALIZE SLOT 0,HOLDFAST USERS ADD a app verifier,HOLDFAST USERS REMOVE a,\
        HOLDFAST USERS REMOVE a SLOT 0,HOLDFAST USERS PASSWORD a DISCARD OLD,HOLDFAST LOG a-user,\
        HOLDFAST USERS MATCH a verifier,HOLDFAST POLICY PREVIEW a,\
        HOLDFAST LOG a-level,HOLDFAST LOGIN a IDLE 1,HOLDFAST HANDOVER id handle,\
        HOLDFAST ADOPT handle a 1,HOLDFAST ALIVE handle,HOLDFAST TOUCH handle,HOLDFAST GENUINE id,\
        HOLDFAST AS 1 SESSION GET id,HOLDFAST AT 1 SESSION LIST a
        """.split(separator: ",").map(String.init)

    /// These need signatures or binary arguments, and so get the operation of another write.
    private static let unparsed = ["SESSION PROVE", "SESSION BIND", "HOLDFAST RUN"]

    private static let causes = [
        "send it to the cluster port": "port", "only nodes with the cluster's keys": "nodes",
        "NOAUTH Authentication required": "login", "has no users yet": "local",
        "has no permissions": "role", "was removed": "removed", "users yet; nothing": "starting",
        "leave SLOT out": "group", "application": "app",
    ]

    private let hosts: [IdleHost]

    init() throws { hosts = try Self.situations.map(Self.host) }

    @Test("each command is admitted or refused as access.txt says")
    func accessTable() throws {
        var table = AccessTable(callers: Self.callers)
        for command in CommandTable.all.flatMap({ [$0] + $0.leaves })
        where command.row.parser != nil || command.row.redis != nil {
            let syntax = command.row.syntax
            let name = syntax.path.joined(separator: " ").uppercased()
            let ones = String(repeating: " 1", count: abs(syntax.shape.arity) - syntax.path.count)
            let examples = Self.examples.filter { ($0 + " ").hasPrefix(name + " ") }
            let standIn = Self.unparsed.contains(name) ? command : nil
            for line in examples.isEmpty ? [name + ones] : examples {
                let frame = RequestFrame(line)
                let rows = try rows { try Self.answer(to: frame, as: standIn, from: $0) }
                table.add(examples.count > 1 ? line : name, rows)
            }
        }
        for name in ["default", "shop"] {
            let rows = rows { client in
                do throws(ErrorReply) { try client.choose(name) } catch {
                    return error.code == "ERR" ? "unknown" : Self.word(for: error)
                }
                return "yes"
            }
            table.add("the choice of the application '\(name)'", rows)
        }
        table.add(
            "whose connections a reply may show",
            rows { $0.isStranger ? "own" : $0.isConfined ? "app's" : "all" }
        )
        table.add("whether messages are delivered", rows { $0.has(.app) ? "yes" : "no" })
        #expect(try table.difference(from: "Tests/RequestsTests/access.txt") == nil)
    }

    @Test(
        "a proxy runs only the gateway's commands, and only at the gateway",
        arguments: [Principal.Proof.trustedProxy, .user(.check)]
    )
    func gateway(proof: Principal.Proof) {
        var policy = AccessPolicy(.member, .users)
        policy.hasKeys = true
        func admitted(at port: ClientPort) -> [String] {
            CommandTable.all.flatMap { [$0] + $0.leaves }.filter {
                ![.anyone, .user].contains($0.access)
                    && policy.denial(of: Demand($0), for: Principal(proof, at: port, isLocal: true))
                        == nil
            }.map(\.name).sorted()
        }
        #expect(admitted(at: .http) == ["alive", "validate"])
        #expect(
            admitted(at: .gateway) == [
                "alive", "bind", "genuine", "refresh", "revoke", "rotate", "validate",
            ]
        )
    }

    private func rows(_ ask: (ClientState) throws -> String) rethrows -> [[String]] {
        let ports = try [ClientPort.cluster, .standalone].map { port in
            try zip(Self.situations, hosts).map { situation, host in
                let cells = try Self.callers.map { caller in
                    host.auditedCount = 0
                    let answer = try Self.client(caller, port, situation.1, host).map(ask) ?? "."
                    return answer + String(repeating: "*", count: host.auditedCount)
                }
                return ["\(situation.0), \(situation.1)"] + cells
            }
        }
        let others = ports[1].filter { !ports[0].contains($0) }
        let isClosed = Set(ports[1].flatMap { $0.dropFirst() }) == ["port", "."]
        guard !isClosed else { return ports[0] + [["standalone", "port"]] }
        return ports[0] + others.map { ["standalone, " + $0[0]] + $0.dropFirst() }
    }

    private static func answer(
        to frame: RequestFrame,
        as standIn: CommandSpec?,
        from client: ClientState
    ) throws -> String {
        let request: ClientRequest
        switch (client.admit(frame, readAt: 0, now: .zero) { _, _ in .null }, standIn) {
        case (.refuse(let reason, _), _) where standIn == nil || word(for: reason) == "port":
            return word(for: reason)
        case (_, let command?):
            let operation = try client.reader.read(RequestFrame("SESSION RENEW id"))
            request = ClientRequest(operation, frame, command, tick: 0, at: .zero)
        case (.run(let admitted), nil): request = admitted
        case (let other, nil): return "\(other)"
        }
        let dispatcher = Dispatcher(client, bounds: .init(requestsMax: 1, replyBytesMax: 1))
        dispatcher.pipeline.append(request)
        let wait = dispatcher.waitsForUsers ? "~" : ""
        guard case .refused(let reason) = client.start(request) else { return wait + "yes" }
        return wait + word(for: reason)
    }

    private static func word(for error: ErrorReply) -> String {
        causes.first { error.text.contains($0.key) }?.value ?? error.text
    }

    private static func host(stage: NodeStage, cluster: String) throws -> IdleHost {
        let host = IdleHost()
        if cluster == "apps" { _ = try host.view.applications.apply(.add(.init(name: "shop"))) }
        let modes: [String: LoginMode] = ["users": .users, "apps": .users, "protected": .localOnly]
        host.view.access = AccessPolicy(stage, modes[cluster] ?? .open)
        host.view.access.hasKeys = cluster != "keyless"
        host.view.access.hasApplications = cluster == "apps"
        return host
    }

    private static func client(
        _ caller: String,
        _ port: ClientPort,
        _ cluster: String,
        _ host: IdleHost
    ) -> ClientState? {
        let anonymous = Principal(.anonymous, at: port, isLocal: caller == "local")
        let client = ClientState(anonymous, ClientOrigin(), host.view, host)
        switch caller {
        case "remote", "local": break
        case "named":
            client.name = Array(NodeNames.forwarder.utf8)
            client.greeted(as: client.name)
        case "keys", "ex-node":
            guard cluster != "keyless" else { return nil }
            client.logInWithKeys(isRemovedNode: caller == "ex-node")
        default:
            guard cluster == "apps" || cluster == "users" && caller != "shop" else { return nil }
            var user = User(name: [97], role: UserRole(name: caller) ?? .app, verifier: [])
            user.application = host.view.applications.id(named: caller.utf8) ?? .default
            client.logIn(as: user)
        }
        return client
    }
}

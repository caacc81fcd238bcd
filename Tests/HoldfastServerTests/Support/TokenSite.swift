// The gateway's public routes in front of a state machine in memory, and a device with a key.

import ClusterStatus
import Commands
import Crypto
import Foundation
import HoldfastWire
import Keyspace
import NIOCore
import Secrets
import Testing

@testable import ClusterConfig
@testable import HoldfastServer
@testable import HoldfastTesting
@testable import HttpPort

final class TokenSite {
    var gateway = Gateway()
    var group = InMemoryGroup(now: MachineTime(millisecondsSince1970: 1_700_000_000_000))

    init() {
        gateway.publicURL = PublicURL("https://app.example/")
        (gateway.servesOAuth, gateway.bindsCookies) = (true, true)
    }

    func wait(_ seconds: UInt64) { group.now = group.now.advanced(by: .seconds(seconds)) }

    @discardableResult
    func send(_ line: String) -> RESPValue {
        group.handleRequest(line.utf8.split(separator: 32).map(Array.init))
    }

    func field(_ name: String, of line: String) -> String {
        ReplyFields(send(line)).text(name) ?? ""
    }

    func status(_ id: String) -> String { field("status", of: "SESSION VALIDATE \(id)") }

    func post(_ route: TokenRoute, _ form: String = "", _ headers: [String] = []) throws
        -> HttpReply
    {
        let all = headers + ["Content-Type: application/x-www-form-urlencoded"]
        var request = try HttpRequest.get(route.rawValue, all.joined(separator: "\r\n"))
        (request.method, request.body) = ("POST", Array(form.utf8))
        do throws(HttpReply) {
            let call = try route.read(request, gateway)
            return call.reply(to: group.handleRequest(call.command))
        } catch {
            return error
        }
    }
}

struct TestDevice {
    private let key = P256.Signing.PrivateKey()

    var name: String { Base64URL.encode(key.publicKey.x963Representation) }

    private var jwk: String {
        let point = key.publicKey.rawRepresentation
        let (x, y) = (Base64URL.encode(point.prefix(32)), Base64URL.encode(point.suffix(32)))
        return #"{"kty":"EC","crv":"P-256","x":"\#(x)","y":"\#(y)"}"#
    }

    /// `edit` replaces a text before the proof is signed.
    func dpop(_ token: String, edit: (String, String) = ("{", "{")) throws -> String {
        let nonce = SystemSecrets().challenge(of: token.utf8)
        let parts = [
            #"{"typ":"dpop+jwt","alg":"ES256","jwk":\#(jwk)}"#,
            #"{"jti":"1","htm":"POST","htu":"https://app.example/auth/token","iat":1,"#
                + #""nonce":"\#(nonce)"}"#,
        ]
        return try sign(parts.map { $0.replacing(edit.0, with: edit.1) })
    }

    func dbsc(_ token: String, hasKey: Bool) throws -> String {
        try sign([
            #"{"typ":"dbsc+jwt","alg":"ES256""# + (hasKey ? #","jwk":\#(jwk)}"# : "}"),
            #"{"jti":"\#(SystemSecrets().challenge(of: token.utf8))"}"#,
        ])
    }

    private func sign(_ parts: [String]) throws -> String {
        let text = parts.map { Base64URL.encode($0.utf8) }.joined(separator: ".")
        return try text + "."
            + Base64URL.encode(key.signature(for: Data(text.utf8)).rawRepresentation)
    }
}

extension HttpReply {
    /// A member of the JSON body, as text.
    subscript(name: String) -> String {
        let object = try? JSONSerialization.jsonObject(with: Data(body.readableBytesView))
        return (object as? [String: Any])?[name].map { "\($0)" } ?? ""
    }

    func values(_ name: String) -> [String] { headers.filter { $0.0 == name }.map(\.1) }
}

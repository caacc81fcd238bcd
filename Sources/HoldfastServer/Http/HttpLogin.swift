// Authorizes HTTP requests: the users of the cluster log in by basic authentication. A node without
// a quorum uses the users that it knows, so that it can still be inspected.
//
//     the cluster has   accepted
//     users             a user whose role allows the access
//     no users          every client; in protected mode, only clients on the node's own host
//
// Just after startup, or after its removal, a node's list of users may be outdated. It then refuses
// administrative requests. If the list is empty, it also refuses remote clients: users may have
// been added since. A removed node also refuses session checks, as its standalone port does.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import NIOHTTP1
import NIOPosix
import SessionMachine

struct HttpLogin {
    enum Decision {
        /// The user's name; `nil` if the cluster has no users.
        case accepted(String?)
        case refused(HttpReply)
    }

    private let node: NodeContext

    init(_ node: NodeContext) { self.node = node }

    /// Decides whether the sender of `request` has `access`.
    func check(_ request: HttpRequest, _ access: Access) async -> Decision {
        let error = Self.outdatedUsersError(
            rule: node.users.rule,
            access: access,
            isRemoteWithoutUsers: !node.users.isLoginRequired && !request.isLocal
        )
        if let error { return .refused(HttpReply(.serviceUnavailable, error + "\n")) }
        guard node.users.isLoginRequired else { return checkWithoutUsers(request, access) }
        return await checkCredentials(request, access)
    }

    /// Returns the error if the request needs a current list of users and the node has none.
    static func outdatedUsersError(
        rule: LoginRule,
        access: Access,
        isRemoteWithoutUsers: Bool
    ) -> String? {
        switch rule {
        case .notNeeded, .neededUnlessLocal, .needed: return nil
        case .unknown:
            guard access == .admin || isRemoteWithoutUsers else { return nil }
            return "this node does not know the users yet; try later"
        case .removed:
            guard access != .monitor || isRemoteWithoutUsers else { return nil }
            return "this node was removed from the cluster; connect to another one"
        }
    }

    private func checkWithoutUsers(_ request: HttpRequest, _ access: Access) -> Decision {
        // Prevents DNS rebinding: a foreign page can make its own name resolve to this host, and
        // then send the dashboard's requests.
        guard access != .admin || isForThisNode(request) else {
            return .refused(HttpReply(.forbidden, "open the page by the node's address\n"))
        }
        let isLocalOnly = node.users.rule != .notNeeded
        if request.isLocal || !isLocalOnly { return .accepted(nil) }
        return .refused(
            HttpReply(
                .forbidden,
                "without users, only the node's own machine is served: 'holdfast users add'\n"
            )
        )
    }

    private func checkCredentials(_ request: HttpRequest, _ access: Access) async -> Decision {
        guard let (name, password) = Self.credentials(request.headers) else {
            return Self.challenge
        }
        let user: User?
        switch node.users.check(name, password, on: MultiThreadedEventLoopGroup.singleton.next()) {
        case .checked(let found): user = found
        case .later(let answer): user = (try? await answer.get()) ?? nil
        case .tooMany:
            return .refused(HttpReply(.serviceUnavailable, "too many logins wait; try later\n"))
        }
        guard let user else {
            node.recordDenial(.loginRefused, from: request.address)
            return Self.challenge
        }
        let text = String(decoding: user.name, as: UTF8.self)
        guard user.role.allows(access) else {
            node.recordDenial(.commandRefused, by: user.name, from: request.address)
            return .refused(
                HttpReply(.forbidden, "the role '\(user.role.name)' does not allow this\n")
            )
        }
        return .accepted(text)
    }

    /// Whether the browser opened the page by an IP address or by one of the node's names.
    private func isForThisNode(_ request: HttpRequest) -> Bool {
        let header = request.headers.first(name: "Host") ?? ""
        let port = header.lastIndex(of: ":").flatMap { header[$0...].contains("]") ? nil : $0 }
        let host = String(header[..<(port ?? header.endIndex)])
        let bare = host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
        return HostName.isAddress(bare) || HostName.isLoopback(bare)
            || [node.localNode.host, node.localNode.listen].contains {
                $0?.lowercased() == bare.lowercased()
            }
    }

    private static var challenge: Decision {
        var reply = HttpReply(.unauthorized, "log in as a user of the cluster\n")
        reply.headers = [("WWW-Authenticate", "Basic realm=\"Holdfast\", charset=\"UTF-8\"")]
        return .refused(reply)
    }

    /// The name and the password of `Authorization: Basic`.
    static func credentials(_ headers: HTTPHeaders) -> (name: [UInt8], password: [UInt8])? {
        guard let header = headers.first(name: "Authorization") else { return nil }
        let fields = header.split(separator: " ", omittingEmptySubsequences: true)
        guard fields.count == 2, fields[0].lowercased() == "basic" else { return nil }
        // Convert standard Base64 (RFC 4648 section 4) to the unpadded URL alphabet.
        let digits = fields[1].utf8.filter { $0 != UInt8(ascii: "=") }.map { digit in
            switch digit {
            case UInt8(ascii: "+"): UInt8(ascii: "-")
            case UInt8(ascii: "/"): UInt8(ascii: "_")
            default: digit
            }
        }
        guard let bytes = Base64URL.decode(digits),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (Array(bytes[..<colon]), Array(bytes[(colon + 1)...]))
    }
}

// Tests the error replies of the HTTP port.

import Commands
import NIOHTTP1
import Testing

@testable import HoldfastServer

@Suite("HTTP routes")
struct HttpRoutesTests {
    @Test("only an invalid request is the client's fault")
    func blame() {
        #expect(HttpRoutes.blamesRequest("ERR syntax error"))
        let errors = [
            "UNAVAILABLE no leader could be reached; nothing was done",
            "OVERLOADED too many requests wait; nothing was done, try later",
            "NOAUTH Authentication required.", "ERR max number of clients reached",
        ]
        for error in errors { #expect(!HttpRoutes.blamesRequest(error)) }
    }

    @Test("a session check during startup has the headers that overwrite forged ones")
    func startupHeaders() async {
        let request = HttpRequest(
            method: .GET,
            path: "/auth/nginx",
            query: "",
            headers: HTTPHeaders(),
            body: [],
            address: "127.0.0.1",
            isLocal: true
        )
        let reply = await HttpRoutes(HttpServer()).reply(to: request)
        let headers = reply.headers.map { "\($0.0): \($0.1)" }
        #expect(reply.status == .serviceUnavailable)
        #expect(headers == ["X-Session-Subject: -", "X-Session-Handle: -", "X-Session-Level: -"])
    }

    @Test("a removed node serves only monitoring, and reports its removal")
    func removedNode() {
        func reason(_ rule: LoginRule, _ access: Access, isRemote: Bool = false) -> String {
            HttpLogin.outdatedUsersError(rule: rule, access: access, isRemoteWithoutUsers: isRemote)
                ?? ""
        }
        #expect(reason(.removed, .checker).contains("was removed"))
        #expect(reason(.removed, .admin).contains("was removed"))
        #expect(reason(.removed, .monitor, isRemote: true).contains("was removed"))
        #expect(reason(.removed, .monitor).isEmpty)
        #expect(reason(.unknown, .admin).contains("try later"))
        #expect(reason(.unknown, .checker).isEmpty)
    }
}

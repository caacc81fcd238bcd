// Tests which error replies the HTTP port reports as the client's fault.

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
}

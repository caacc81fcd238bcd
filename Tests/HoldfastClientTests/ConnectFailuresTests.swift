// Tests when failures of TLS end a call.

import Testing

@testable import HoldfastClient

@Suite(.timeLimit(.minutes(1))) struct ConnectFailuresTests {
    /// Each letter is an attempt at the next of three nodes: TLS fails, it is down, or it replies.
    @Test(arguments: [
        ("ttt", true), ("tdt", true), ("tt", false), ("tdd", false), ("ttrtt", false),
    ])
    func `A call ends when all nodes have failed, most by TLS`(attempts: String, ends: Bool) {
        let nodes = (1...3).map { NodeAddress(host: "n", port: $0) }
        var failures = ConnectFailures()
        for (index, attempt) in attempts.enumerated() {
            let reason = attempt == "t" ? ConnectFailures.tlsPrefix : "refused"
            let result: Result<Int, AttemptFailure> =
                attempt == "r" ? .success(0) : .failure(.notSent(reason))
            failures.record(result, at: nodes[index % 3])
        }
        #expect((failures.tlsProblem(among: nodes) != nil) == ends)
    }

    @Test func `A missing file of authorities is reported by its cause`() async throws {
        try await withNodes(1) { nodes in
            var settings = configuration(nodes)
            settings.tls = .authority(file: "/nonexistent/ca.pem")
            try await withClient(settings) { client in
                let error = await failure { () throws(HoldfastError) in
                    _ = try await client.get("k")
                }
                #expect(error?.code == .tlsFailed)
                #expect(error?.message.contains("cannot read /nonexistent/ca.pem") == true)
            }
        }
    }
}

// A password is changed without an outage: for a while its user has two.

import Foundation
import TestConditions
import Testing

@Suite("Two passwords", .realTime)
struct TwoPasswordsTests {
    private let old = "the old password"
    private let new = "the new password"

    @Test("both work on every port, survive a restore, and end one by one")
    func change() async throws {
        try await TestCluster.with(nodeCount: 2, groupCount: 2) { cluster in
            @discardableResult
            func users(_ words: [String], code: Int32 = 0) throws -> String {
                let result = try cluster.holdfast(
                    ["users"] + words + ["--config", cluster.configurationPath]
                )
                #expect(result.code == code, "\(words): \(result.text)")
                return result.text
            }
            func file(_ password: String) throws -> String {
                let path = cluster.directory + "/" + password
                try password.write(toFile: path, atomically: true, encoding: .utf8)
                return path
            }
            try users(["add", "ops", "--role", "operator", "--new-password-file", file(old)])
            let before = try logIn(old, cluster)
            let salt = try self.salt(old, cluster)
            try users(["password", "ops", "--retain-current", "--new-password-file", file(new)])
            let after = try logIn(new, cluster)
            #expect(
                try self.salt(new, cluster) == salt,
                "otherwise a wrong password costs two hashes"
            )
            #expect(before.set("a", to: "1") == "+OK", "no connection was closed")
            #expect(
                try users(["password", "ops", "--retain-current"], code: 1).contains(
                    "--discard-old"
                )
            )
            for password in [old, new] {
                let login = ["--user", "ops", "--password-file", try file(password)]
                #expect(try users(["list"] + login).contains("two passwords"))
            }
            try expect([old: true, new: true, "neither of them": false], cluster)
            let backup = cluster.directory + "/backup"
            #expect(try cluster.backup(to: backup).code == 0)

            try users(["password", "ops", "--discard-old"])
            #expect(before.isClosed())
            #expect(after.set("a", to: "2") == "+OK")
            try expect([old: false, new: true], cluster)
            #expect(try users(["list", "--json"]).contains("\"passwords\":1"))

            try cluster.reconfigure("cluster-id: 1", "cluster-id: 9")
            for name in cluster.names {
                try cluster.crash(name)
                try FileManager.default.removeItem(atPath: cluster.data(name))
                #expect(try cluster.restore(name, from: backup).code == 0)
            }
            for name in cluster.names { try cluster.start(name) }
            try cluster.readConfigurationAgain()
            try await cluster.waitUntilReady()
            try expect([old: true, new: true], cluster)
            try users(["password", "ops", "--discard-new"])
            try expect([old: true, new: false], cluster)
        }
    }

    private func logIn(_ password: String, _ cluster: TestCluster) throws -> RawClient {
        let client = try RawClient(port: cluster.port(of: "n2"), seconds: 60)
        client.send(command: ["AUTH", "ops", password])
        #expect(client.line() == "+OK")
        return client
    }

    private func expect(_ passwords: [String: Bool], _ cluster: TestCluster) throws {
        for (password, isValid) in passwords {
            let client = try RawClient(port: cluster.clusterPort(of: "n1"), seconds: 60)
            client.send(command: ["AUTH", "ops", password])
            #expect(client.line()?.hasPrefix(isValid ? "+OK" : "-WRONGPASS") == true, "\(password)")
            let header =
                "Authorization: Basic " + Data("ops:\(password)".utf8).base64EncodedString()
            let statuses = try ["/metrics", "/auth/nginx"].map {
                try HttpTests.get($0, cluster, headers: [header]).status
            }
            // The gateway finds no session, or refuses the proxy.
            #expect(statuses == (isValid ? [200, 401] : [401, 503]), "\(password)")
        }
    }

    private func salt(_ password: String, _ cluster: TestCluster) throws -> String {
        let client = try RawClient(port: cluster.clusterPort(of: "n1"), seconds: 60)
        client.send(command: ["AUTH", "ops", password])
        #expect(client.line() == "+OK")
        client.send(command: ["HOLDFAST", "USERS", "SALT", "ops"])
        return try #require(client.bulk())
    }
}

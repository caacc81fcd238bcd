// Runs the commands of scripts/chaos through HoldfastClient, as an application would: one client
// per process, with many concurrent calls.
//
// In:  one line that describes the cluster, then one line per call, until end of input:
//        {"nodes": ["10.77.0.1:7101"], "user": "chaos", "password": "..."}
//        {"client": 7, "words": ["SESSION", "REVOKE", "..."]}
// Out: one line per call, in order of completion:
//        {"client": 7, "reply": 1}       what Redis would reply; missing for null
//        {"client": 7, "error": "..."}   nothing was done
//        {"client": 7, "unknown": "..."} the call may have taken effect
//
// This program must never retry a call: retries are the library's job.

import FoundationEssentials
import Glibc
import HoldfastClient
import Logging

@main
struct ChaosClient {
    private struct Cluster: Decodable {
        var nodes: [String]
        var user: String?
        var password: String?
    }

    private struct Call: Decodable {
        var client: Int
        var words: [String]
    }

    private struct Answer: Encodable {
        var client: Int
        var reply: Reply?
        var error: String?
        var unknown: String?
    }

    static func main() throws {
        guard let cluster: Cluster = try read() else { return }
        var configuration = HoldfastClient.Configuration(
            seeds: cluster.nodes.compactMap { NodeAddress($0) }
        )
        if let user = cluster.user, let password = cluster.password {
            configuration.credentials = .init(user: user, password: password)
            configuration.allowsUnencryptedPassword = true
        }
        let client = HoldfastClient(
            configuration: configuration,
            logger: Logger(label: "chaos-client")
        )
        // This thread blocks on standard input, so all other work runs in detached tasks.
        Task.detached { try await client.run() }
        let application = Application(client: client)
        while let call: Call = try read() {
            Task.detached { try write(await answer(call, by: application)) }
        }
    }

    /// Reads and decodes the next line; returns `nil` at the end of the input.
    private static func read<Line: Decodable>() throws -> Line? {
        try readLine().map { try JSONDecoder().decode(Line.self, from: Data($0.utf8)) }
    }

    private static func answer(_ call: Call, by application: Application) async -> Answer {
        var answer = Answer(client: call.client)
        do {
            answer.reply = try await application.reply(to: Command(arguments: call.words))
        } catch let error as HoldfastError where error.outcome == .unknown {
            answer.unknown = "\(error)"
        } catch let error as HoldfastError {
            answer.error =
                switch error.code {
                case .refused: "\(error.refusal ?? .error) \(error.message)"
                case .deadlineExceeded: "UNAVAILABLE \(error)"
                default: "ERR \(error)"
                }
        } catch {
            answer.error = "ERR \(error)"
        }
        return answer
    }

    private static func write(_ answer: Answer) throws {
        let line = try JSONEncoder().encode(answer) + [UInt8(ascii: "\n")]
        // Pipe writes of up to 4 KiB are atomic, and no reply is longer.
        _ = line.withUnsafeBytes { Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
    }
}

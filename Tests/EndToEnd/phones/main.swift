// One process of a phone in scripts/prove phones: `app URL [PUBLIC-KEY]`.
//
// Its storage and its key are in another process, as on iOS. It sends that process a line on
// standard output, and reads the reply from standard input. The reply to `done` is the next action.

import Foundation
import FoundationNetworking
import HoldfastTokens

func ask(_ words: String...) -> String {
    FileHandle.standardOutput.write(Data((words.joined(separator: " ") + "\n").utf8))
    guard let line = readLine() else { exit(0) }
    return line
}

struct Keychain: TokenStorage {
    func read() -> Data? { Data(base64Encoded: ask("read")) }

    func replace(_ old: Data?, with new: Data) -> Bool {
        ask("replace", old?.base64EncodedString() ?? "-", new.base64EncodedString()) == "yes"
    }
}

struct Key: TokenSigner {
    let publicKey: Data

    func sign(_ message: Data) -> Data {
        Data(base64Encoded: ask("sign", message.base64EncodedString()))!
    }
}

let url = URL(string: CommandLine.arguments[1])!
let key = CommandLine.arguments.dropFirst(2).first.map { Key(publicKey: Data(base64Encoded: $0)!) }
let keeper = TokenKeeper(gateway: url, storage: Keychain(), signer: key)

func perform(_ action: String) async throws -> Bool {
    switch action {
    case "refresh": _ = try await keeper.accessToken(replacing: keeper.accessToken())
    case "logout": return try await keeper.logOut()
    case "me", "payments":
        let reply = try await keeper.send(URLRequest(url: url.appending(path: action)))
        return reply.head.statusCode == 200
    default:
        var request = URLRequest(url: url.appending(path: "login"))
        (request.httpMethod, request.httpBody) = ("POST", Data(action.utf8))
        try await keeper.logIn(request)
    }
    return true
}

var result = "ok"
while true {
    do {
        result = try await perform(ask("done", result)) ? "ok" : "later"
    } catch TokenKeeper.Failure.loggedOut(let reason) {
        result = "logged out: \(reason)"
    } catch TokenKeeper.Failure.needsStepUp(let challenge) {
        result = challenge
    } catch TokenKeeper.Failure.failed(let status, let body) {
        // A process may also sleep through the life of a new id.
        result = [401, 429, 503].contains(status) ? "later" : String(decoding: body, as: UTF8.self)
    } catch is URLError, TokenKeeper.Failure.interrupted {
        result = "later"
    }
}

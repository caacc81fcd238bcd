// Checks the replies with which a node opens a connection, and recognizes the refusals that another
// attempt would meet again: a wrong login, and a node of another cluster.

enum Handshake {
    /// The request whose reply has the node's cluster id. HELLO's reply lacks it.
    static let infoCommand = ["INFO", "holdfast"]

    /// Returns the error if `text`, the error reply to `hello`, refuses the login.
    static func loginError(_ text: String, after hello: [String]) -> HoldfastError? {
        let word = String(decoding: text.utf8.prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self)
        let refusal = HoldfastError.Refusal(rawValue: word)
        guard refusal.isAboutLogin else {
            guard hello.dropLast().last == "APP", ["ERR", "NOPERM"].contains(word) else {
                return nil
            }
            let message = "the cluster refused the application '\(hello.last ?? "")': \(text)"
            return HoldfastError(.refused, outcome: .notDone, message: message, refusal: refusal)
        }
        // HELLO 3 AUTH user password
        let login =
            hello.count < 5
            ? "a client without a user and a password"
            : "the login of '\(hello[3])'" + (hello[4].isEmpty ? ", whose password is empty" : "")
        let message = "the cluster refused \(login): \(text)"
        return HoldfastError(.refused, outcome: .notDone, message: message, refusal: refusal)
    }

    /// Returns the error if the reply to `infoCommand` has another cluster id than `expected`.
    static func clusterError(_ info: [UInt8], expected: String) -> HoldfastError? {
        let name = "cluster_id:".utf8
        let lines = info.split { $0 == UInt8(ascii: "\r") || $0 == UInt8(ascii: "\n") }
        guard let found = lines.first(where: { $0.starts(with: name) })?.dropFirst(name.count),
            !found.elementsEqual(expected.utf8)
        else { return nil }
        let message =
            "the node belongs to cluster \(String(decoding: found.prefix(32), as: UTF8.self)), not "
            + "to \(expected): check its address and 'cluster-id'"
        return HoldfastError(.refused, outcome: .notDone, message: message, refusal: .otherCluster)
    }
}

extension HoldfastError.Refusal {
    /// The client's own word for a node of another cluster than `Configuration.clusterID`.
    package static let otherCluster = Self(rawValue: "OTHERCLUSTER")

    /// Whether the cluster refused the client itself, instead of one call.
    package var isAboutLogin: Bool { self == .wrongPassword || self == .loginRequired }
}

// The names under which error replies are counted in INFO, the metrics and the dashboard. The set
// is closed: a name that a client could choose might contain a secret, and many would flood the
// monitoring.

package enum ErrorLabel {
    /// For an error that a script has returned or raised, whatever its first word.
    package static let script = "SCRIPT"
    /// For a first word that this release does not know, from a node of another release.
    package static let other = "OTHER"

    /// The first words of the server's own errors.
    package static let codes: Set = [
        "ALREADYVOTER", "CONFLICT", "CROSSSLOT", "DIVERGED", "ERR", "EXECABORT", "GONE", "IDUSED",
        "INPROGRESS", "LASTVOTER", "LIMIT", "MOVED", "NOAUTH", "NOPERM", "NOPROTO", "NOQUORUM",
        "NOSCRIPT", "NOTBUSY", "NOTCAUGHTUP", "NOTLEADER", "OLDLEVEL", "OLDNODES", "OOM",
        "OVERLOADED", "TOOLARGE", "TRYAGAIN", "UNAVAILABLE", "UNKNOWNMEMBER", "WRONGPASS",
        "WRONGTYPE",
    ]

    /// Returns `word` if it is a label, otherwise `other`.
    package static func of(_ word: String) -> String {
        // Returns the stored text: a `String` also equals other spellings of its characters.
        codes.firstIndex(of: word).map { codes[$0] } ?? (word == script ? script : other)
    }
}

// Declares what the HTTP port reads from a running node, for health checks and pages.

package import Bytes

package protocol NodeReports: AnyObject, Sendable {
    var client: any NodeCalls { get }
    /// The numbers of the event loops that no longer run.
    var stuckLoops: [Int] { get }
    /// The number of RESP clients. They share the limit of open files with HTTP connections.
    var clientCount: Int { get }
    /// How many HTTP connections the memory allows beside them.
    var spareConnections: Int { get }
    /// The time of this host since 1970, unless the others outvote it.
    var agreedMilliseconds: Int64 { get }
    func record(httpConnections: Int)

    /// Returns why the node could not serve clients now; `nil` if it could.
    func notReadyReason() async -> String?
    /// Returns why a proxy should ask another node about sessions; `nil` if it can ask this one.
    func cannotCheckReason() async -> String?

    func metrics(with server: HttpServer) -> String
    func statusJSON() -> JSON
    func clusterJSON() async -> JSON
    func viewerJSON(isOperator: Bool) -> JSON
    func historyJSON() async -> JSON
    /// Returns the newest events of the cluster, as a line of JSON.
    func recentEvents() async -> String
}

// Raises the process's limit of open files, and shares it between RESP clients and the HTTP port.
// Together they must not use up the descriptors that the links to other nodes need: a cluster whose
// nodes cannot reach each other serves no client.
//
// If the limit is too low for both, HTTP connections give way, because most of them are idle and
// their clients simply reconnect.

import ClusterConfig
import NodeBasics

struct OpenFiles {
    /// The limit of this process, raised at the first use.
    static let process = OpenFiles(limit: raiseFileLimit())

    let limit: Int

    /// Returns how many RESP clients fit beside this many HTTP connections.
    func clientsMax(besideHTTP connections: Int) -> Int {
        max(limit - Limits.filesReserved - max(0, connections - Limits.filesReservedForHTTP), 1)
    }

    /// Returns how many HTTP connections fit beside this many RESP clients.
    func httpConnectionsMax(besideClients clients: Int) -> Int {
        let spare = limit - Limits.filesReserved - clients - Limits.filesKeptForNewClients
        return Limits.filesReservedForHTTP + max(0, spare)
    }

    /// Returns the limits with no more clients than can connect.
    func fit(_ limits: ServerLimits) -> ServerLimits {
        var limits = limits
        limits.clientsMax = min(limits.clientsMax, clientsMax(besideHTTP: 0))
        return limits
    }
}

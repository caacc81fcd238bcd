// The number of clients that can connect.

import NodeBasics
import Testing

@testable import ClusterConfig
@testable import HoldfastServer

@Suite("Open files")
struct OpenFilesTests {
    @Test("clients leave enough open files for the node")
    func clients() {
        let limits = [(65_536, 10_000), (10_768, 10_000), (10_767, 9_999), (1_024, 256), (100, 1)]
        for (limit, clients) in limits {
            #expect(OpenFiles(limit: limit).fit(ServerLimits()).clientsMax == clients)
        }
    }

    @Test("HTTP connections use the files that clients leave, and never those of the node")
    func http() {
        let files = OpenFiles(limit: 20_000)
        #expect(files.httpConnectionsMax(besideClients: 100) >= 16_384)
        for clients in [0, 10_000, files.clientsMax(besideHTTP: 0)] {
            let http = files.httpConnectionsMax(besideClients: clients)
            #expect(http >= 384 && files.clientsMax(besideHTTP: http) >= clients)
            #expect(http + files.clientsMax(besideHTTP: http) <= 20_000 - 384)
        }
    }

    @Test("raising the limit returns it, and a second time changes nothing")
    func raise() {
        let limit = raiseFileLimit()
        #expect(limit >= 256)
        #expect(raiseFileLimit() == limit)
    }
}

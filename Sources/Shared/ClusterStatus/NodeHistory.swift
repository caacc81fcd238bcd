// Keeps a node's counters of the last minutes, so that the dashboard has charts as soon as it
// opens. Each node records only itself, which costs no traffic while nobody looks. Other nodes read
// the history by `INFO history`.

package import ClusterConfig

package struct NodeHistory: Sendable {
    /// The time between two samples.
    package static let interval = Duration.seconds(5)
    /// Covers the five minutes of the dashboard's charts. A sample has about a kilobyte.
    package static let samplesMax = 62

    /// The samples, oldest first. Each consists of lines of INFO, separated by semicolons.
    private var samples: [String] = []

    package init() {}

    /// Adds the counters of `report`, and drops the oldest sample if there are too many.
    package mutating func record(_ report: NodeReport) {
        let lines = [
            "uptime_in_milliseconds:\(report.uptimeMilliseconds)",
            "unknown_ids:\(report.unknownIDs.total)", "denials:\(report.denials.total)",
        ]
        samples.append((lines + report.lines(of: .latency)).joined(separator: ";"))
        if samples.count > Self.samplesMax { samples.removeFirst() }
    }

    /// Returns the samples of `node`, oldest first, as reports that have only counters.
    package func reports(of node: NodeConfiguration) -> [NodeReport] {
        samples.map { sample in
            let lines = sample.utf8.map { $0 == UInt8(ascii: ";") ? UInt8(ascii: "\n") : $0 }
            return NodeReport(of: node, InfoReply(String(decoding: lines, as: UTF8.self)))
        }
    }

    // MARK: INFO

    /// The lines of the section `History`.
    package var lines: [String] { samples.enumerated().map { "sample\($0.offset):\($0.element)" } }

    package init(_ info: InfoReply) {
        samples = (0..<Self.samplesMax).compactMap { info["sample\($0)"] }
    }
}

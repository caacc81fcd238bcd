// Writes metrics in the text format of Prometheus, including those of the HTTP port itself.

import Bytes
package import ClusterStatus

package struct MetricsOutput {
    package enum Kind: String {
        case gauge
        case counter
        case histogram
    }

    static let type = "text/plain; version=0.0.4; charset=utf-8"

    /// The metrics while the node reads its data.
    static var starting: String {
        var output = MetricsOutput()
        output.gauge("holdfast_starting", "1 while the node reads its data.", 1)
        return output.text
    }

    package private(set) var text = ""
    private var name = ""

    package init() {}

    package mutating func family(
        _ name: String,
        _ kind: Kind,
        _ help: String,
        _ body: (inout MetricsOutput) -> Void
    ) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
        self.name = name
        body(&self)
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: some BinaryInteger) {
        family(name, .gauge, help) { $0.sample([:], value) }
    }

    package mutating func counter(_ name: String, _ help: String, _ value: some BinaryInteger) {
        family(name, .counter, help) { $0.sample([:], value) }
    }

    package mutating func sample(
        _ labels: KeyValuePairs<String, String>,
        _ value: some BinaryInteger
    ) {
        line(name, Array(labels), "\(value)")
    }

    package mutating func sample(_ labels: KeyValuePairs<String, String>, microseconds: UInt64) {
        line(name, Array(labels), Self.seconds(microseconds))
    }

    package mutating func histogram(_ labels: KeyValuePairs<String, String>, _ histogram: Histogram)
    {
        let count = histogram.count
        // Always writes the same buckets: `rate()` needs a sample from before a bucket's first use.
        // The bounds are the powers of two from 64 microseconds to 2^24 (about 17 seconds).
        var buckets = histogram.cumulativeBuckets
        var next = buckets.last?.microseconds ?? 1
        while next < 1 << 24 {
            next *= 2
            buckets.append((next, count))
        }
        for (microseconds, count) in buckets where 64...(1 << 24) ~= microseconds {
            let bound = (key: "le", value: Self.seconds(microseconds))
            line(name + "_bucket", Array(labels) + [bound], "\(count)")
        }
        line(name + "_bucket", Array(labels) + [(key: "le", value: "+Inf")], "\(count)")
        line(name + "_sum", Array(labels), Self.seconds(histogram.sum))
        line(name + "_count", Array(labels), "\(count)")
    }

    private mutating func line(
        _ name: String,
        _ labels: [(key: String, value: String)],
        _ value: String
    ) {
        let pairs = labels.map { "\($0.key)=\"\(Self.escaped($0.value))\"" }
        let list = pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}"
        text += "\(name)\(list) \(value)\n"
    }

    private static func escaped(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            switch scalar {
            case "\\": "\\\\"
            case "\"": "\\\""
            case "\n": "\\n"
            default: String(scalar)
            }
        }.joined()
    }

    private static func seconds(_ microseconds: UInt64) -> String {
        let fraction = "\(microseconds % 1_000_000)"
        let zeros = String(repeating: "0", count: 6 - fraction.count)
        return "\(microseconds / 1_000_000).\(zeros)\(fraction)"
    }

    // MARK: The metrics of the HTTP port

    package mutating func write(_ http: HttpServer) {
        let counts = http.connections.counts
        gauge("holdfast_http_connections", "Connections to the HTTP port.", counts.open)
        gauge(
            "holdfast_http_connections_limit",
            "limits.http-connections, or fewer if the limit of open files leaves no more.",
            http.connectionsMax
        )
        counter(
            "holdfast_http_connections_dropped_total",
            "HTTP connections that were closed because of the limit.",
            counts.dropped
        )
        counter(
            "holdfast_http_unreadable_requests_total",
            "HTTP requests that were malformed or too large.",
            counts.unreadable
        )
        let checks = http.checks
        family(
            "holdfast_gateway_checks_total",
            .counter,
            "Session checks for reverse proxies, by the status of the reply."
        ) { family in
            for status in [HttpStatus.ok, .unauthorized, .forbidden, .serviceUnavailable] {
                family.sample(["status": "\(status.rawValue)"], checks[status] ?? 0)
            }
        }
        let replies = http.apiReplies
        family("holdfast_api_replies_total", .counter, "Replies of the HTTP API, by status.") {
            family in
            for status in HttpStatus.allCases
            where ![.headersTooLarge, .payloadTooLarge, .tooManyRequests].contains(status) {
                family.sample(["status": "\(status.rawValue)"], replies[status] ?? 0)
            }
        }
        writeTokenReplies(http.tokenReplies)
    }

    private mutating func writeTokenReplies(_ replies: [TokenRoute: [HttpStatus: Int]]) {
        family(
            "holdfast_gateway_token_replies_total",
            .counter,
            "Replies to apps and browsers that refresh, bind or revoke, by route and status."
        ) { family in
            for route in TokenRoute.allCases {
                for status in HttpStatus.allCases {
                    let count = replies[route]?[status] ?? 0
                    guard count > 0 || [.ok, .serviceUnavailable].contains(status) else { continue }
                    family.sample(["route": route.rawValue, "status": "\(status.rawValue)"], count)
                }
            }
        }
    }
}

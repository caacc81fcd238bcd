// Writes the metrics of the HTTP port itself.

package import ClusterStatus
import NIOConcurrencyHelpers

extension MetricsOutput {
    /// The metrics while the node reads its data.
    static var starting: String {
        var output = MetricsOutput()
        output.gauge("holdfast_starting", "1 while the node reads its data.", 1)
        return output.text
    }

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
        let replies = http.replies.withLockedValue { $0 }
        family(
            "holdfast_gateway_checks_total",
            .counter,
            "Session checks for reverse proxies, by the status of the reply."
        ) { family in
            for status in [HttpStatus.ok, .unauthorized, .forbidden, .serviceUnavailable] {
                family.sample(["status": "\(status.rawValue)"], replies.checks[status] ?? 0)
            }
        }
        family("holdfast_api_replies_total", .counter, "Replies of the HTTP API, by status.") {
            family in
            for status in HttpStatus.allCases
            where ![.headersTooLarge, .payloadTooLarge, .tooManyRequests].contains(status) {
                family.sample(["status": "\(status.rawValue)"], replies.api[status] ?? 0)
            }
        }
        family(
            "holdfast_gateway_token_replies_total",
            .counter,
            "Replies to apps and browsers that refresh, bind or revoke, by route and status."
        ) { family in
            for route in TokenRoute.allCases {
                for status in HttpStatus.allCases {
                    let count = replies.tokens[route]?[status] ?? 0
                    guard count > 0 || [.ok, .serviceUnavailable].contains(status) else { continue }
                    family.sample(["route": route.rawValue, "status": "\(status.rawValue)"], count)
                }
            }
        }
    }
}

// Writes metrics in the text format of Prometheus.

package struct MetricsOutput {
    package enum Kind: String {
        case gauge
        case counter
        case histogram
    }

    package static let type = "text/plain; version=0.0.4; charset=utf-8"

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
}

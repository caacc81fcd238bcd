// What one user has asked of a node, as `INFO users` reports it for `holdfast top`.

package import ClusterConfig
package import Transport

package struct UserLoad: Sendable {
    package struct Counts: Equatable, Sendable {
        package var requests: UInt64 = 0
        package var errors: UInt64 = 0
        /// From arrival to reply.
        package var microseconds: UInt64 = 0

        package init() {}

        package mutating func add(_ microseconds: UInt64, isError: Bool) {
            requests &+= 1
            self.microseconds &+= microseconds
            if isError { errors &+= 1 }
        }

        package static func += (left: inout Counts, right: Counts) {
            left.requests &+= right.requests
            left.errors &+= right.errors
            left.microseconds &+= right.microseconds
        }

        /// Returns all counts if the node has restarted since.
        package func since(_ earlier: Counts) -> Counts {
            guard requests >= earlier.requests, errors >= earlier.errors,
                microseconds >= earlier.microseconds
            else { return self }
            var rest = self
            rest.requests -= earlier.requests
            rest.errors -= earlier.errors
            rest.microseconds -= earlier.microseconds
            return rest
        }
    }

    package let user: String
    package let application: String
    package var counts = Counts()

    package init(user: String, application: String) {
        (self.user, self.application) = (user, application)
    }

    /// The name comes last, because it may contain commas.
    package func line(_ number: Int) -> String {
        "user\(number):app=\(application),requests=\(counts.requests),errors=\(counts.errors),"
            + "usec=\(counts.microseconds),name=\(user)"
    }

    private init?(line: ArraySlice<UInt8>) {
        let parts = line.split(separator: UInt8(ascii: ","), maxSplits: 4)
        let values = parts.map {
            String(decoding: $0.drop { $0 != UInt8(ascii: "=") }.dropFirst(), as: UTF8.self)
        }
        guard values.count == 5, let requests = UInt64(values[1]), let errors = UInt64(values[2]),
            let microseconds = UInt64(values[3])
        else { return nil }
        self.init(user: values[4], application: values[0])
        (counts.requests, counts.errors, counts.microseconds) = (requests, errors, microseconds)
    }

    /// Returns `nil` if the node does not answer.
    package static func fetch(_ node: NodeConfiguration, using encryption: Encryption) async
        -> [UserLoad]?
    {
        try? await InfoReply.fetch(node, section: "users", using: encryption).lines.compactMap {
            UserLoad(line: ArraySlice($0.value.utf8))
        }
    }
}

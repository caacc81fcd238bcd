// A logger whose messages a test can read.

package import Logging
import Synchronization

/// Records log messages, one line for each with its metadata.
package final class RecordedLog: Sendable {
    private let lines = Mutex<[String]>([])

    package init() {}

    package var logger: Logger { Logger(label: "test") { _ in Handler(log: self) } }

    package func all(with words: String) -> [String] {
        lines.withLock { $0.filter { $0.contains(words) } }
    }

    private struct Handler: LogHandler {
        let log: RecordedLog
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.trace

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let more = (event.metadata ?? [:]).map { "\($0)=\($1)" }.sorted()
            log.lines.withLock {
                $0.append("\(event.message) \(more.joined(separator: " "))")
            }
        }
    }
}

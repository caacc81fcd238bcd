// A size-limited queue of log lines. Lines that do not fit are dropped and replaced by a marker
// with their count. `LogOutput` does the locking and the I/O.

struct LogQueue {
    enum Item: Equatable {
        /// One line, with its newline.
        case line(String)
        /// The number of lines dropped at this position.
        case dropped(Int)
    }

    private let bytesMax: Int
    private var items: [Item] = []
    private var bytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Adds one line, or counts it as dropped if the queue is full. A line that `mustFit` is always
    /// added; this is for the exit reason.
    mutating func add(_ text: String, mustFit: Bool = false) {
        let line = Self.line(text)
        let cost = line.utf8.count + Limits.logLineOverheadBytes
        if mustFit || bytes + cost <= bytesMax {
            items.append(.line(line))
            bytes += cost
        } else if case .dropped(let count) = items.last {
            items[items.count - 1] = .dropped(count + 1)
        } else {
            items.append(.dropped(1))
        }
    }

    /// Removes and returns all items, oldest first.
    mutating func takeAll() -> [Item] {
        bytes = 0
        return exchange(&items, with: [])
    }

    /// Returns the text as one line. Escapes line breaks and control characters as in a Swift
    /// literal, because the text may contain user input.
    private static func line(_ text: String) -> String {
        var scalars = text.unicodeScalars
        if scalars.last == "\n" { scalars.removeLast() }
        // Most lines are printable ASCII.
        if !scalars.allSatisfy({ (" "..."~").contains($0) }) {
            var line = String.UnicodeScalarView()
            for scalar in scalars {
                switch scalar.properties.generalCategory {
                case .control, .format, .lineSeparator, .paragraphSeparator:
                    line.append(contentsOf: scalar.escaped(asASCII: true).unicodeScalars)
                default: line.append(scalar)
                }
            }
            scalars = line
        }
        return String(scalars) + "\n"
    }
}

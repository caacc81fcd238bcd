// Parses the list for `holdfast restore --revoked`: sessions that have ended since the backup.
//
//     HANDLE [WORD ...]              the session has ended
//     HANDLE rotated                 the session continued under another id
//     lost N                         events are missing here
//     # cluster ID                   a run begins, with all events that the cluster ever had
//     # cluster ID since TIME        a run begins; events before TIME are missing
//     # cluster ID continued TIME    a run resumes an earlier run, whose lines must be above
//     # follows N handles            after a header: so many lines with handles must be above
//     # complete until TIME          the run has written all that ended before TIME
//     # ...                          a comment
//
// A handle (`SessionHandle`) is the non-secret part of a session id. A run is one execution of
// the writer, which earlier releases had.
//
// If a line is skipped by mistake, an ended session becomes valid again. A line that cannot be
// interpreted therefore fails the whole list, and the error gives its line number. The exception is
// a partial line that a later line repeats in full: a run that was killed can leave one.

package import Bytes
import HoldfastWire
package import Sealing

/// Sessions to end in a restored cluster.
package struct EndedSessions: Hashable, Sendable {
    package struct ID: Hashable, Sendable {
        package var handle: SessionHandle
        /// The session continued under another id. If the backup has that id too, the session stays
        /// valid.
        package var wasRotated: Bool
    }

    package private(set) var ids: [ID] = []
    private var clusters: Set<String> = []
    /// The latest time before which events may be missing.
    private var latestStart: Start?
    /// The latest line `lost` whose time is known. It does no harm to a later backup.
    private var latestLoss: Start?
    /// The last header with a time.
    private var header: Start?
    /// The last line `# follows` directly after such a header.
    private var countLine: Int?
    /// The handles that the writer has counted up to this line.
    private var handleCount = 0
    /// The cluster of the run that is being parsed.
    private var currentCluster: String?
    /// The time of the latest `# complete until` line of each cluster.
    private var completeTimes: [String: CreationTime] = [:]

    /// A `# cluster` header: its line number, and the time from which its run has all events.
    package struct Start: Hashable, Sendable {
        /// Whether a run of `session events` resumes an earlier run.
        package enum Kind: String, Sendable {
            case new = "since"
            case continued
        }

        var line: Int
        var time: CreationTime
    }

    /// The reason why a list is refused.
    package enum Problem: Error, Hashable {
        case noHandle(line: Int, isLast: Bool)
        case severalHandles(line: Int)
        /// The second word may be the beginning of `rotated`.
        case truncatedWord(line: Int)
        /// A `# cluster` header does not end in a valid time.
        case invalidTime(line: Int)
        case lost(line: Int)
        case empty
        case otherCluster(String)
        case startsLate(line: Int, CreationTime, taken: CreationTime)
    }

    /// A partial line, left by a writer that was killed. The next run writes the whole line again.
    private struct Fragment {
        var text: String
        var problem: Problem
    }

    /// Maximum number of partial lines not yet matched by a complete line. Each crash of the writer
    /// can leave one.
    private static let fragmentsMax = 64

    /// Parses a list with any kind of line ending.
    package init(_ text: String) throws(Problem) {
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        let last = lines.lastIndex { !$0.allSatisfy(\.isWhitespace) }
        var fragments: [Fragment] = []
        var partialHeader: Fragment?
        for (index, line) in lines.enumerated() {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard let first = words.first else { continue }
            let number = index + 1
            let normalizedLine = words.joined(separator: " ")
            // A run that was killed in its header wrote nothing else, so the next header follows.
            if let header = partialHeader, !normalizedLine.hasPrefix(header.text) {
                throw header.problem
            }
            partialHeader = nil
            if Self.isHeaderWithoutTime(words) {
                let text = words.prefix(4).joined(separator: " ")
                partialHeader = Fragment(text: text, problem: .invalidTime(line: number))
                continue
            }
            if first.hasPrefix("#") {
                readComment(words, number)
                continue
            }
            guard first.lowercased() != "lost" else {
                try readLoss(number)
                continue
            }
            // This line may repeat earlier partial lines in full.
            fragments.removeAll { normalizedLine.hasPrefix($0.text) }
            do throws(Problem) {
                guard let handle = SessionHandle(text: String(first)) else {
                    throw .noHandle(line: number, isLast: index == last)
                }
                let wasRotated = try Self.isRotated(words.dropFirst(), number)
                ids.append(ID(handle: handle, wasRotated: wasRotated))
                handleCount &+= 1
            } catch {
                guard error.mayBeFragment, fragments.count < Self.fragmentsMax else { throw error }
                fragments.append(Fragment(text: normalizedLine, problem: error))
            }
        }
        if let fragment = fragments.first ?? partialHeader { throw fragment.problem }
        guard !ids.isEmpty else { throw latestLoss.map { .lost(line: $0.line) } ?? .empty }
    }

    /// Returns whether the words after a handle say that it was rotated. Throws if the line has a
    /// second handle, or its second word may be a truncated `rotated`.
    private static func isRotated(
        _ words: ArraySlice<Substring>,
        _ line: Int
    ) throws(Problem) -> Bool {
        guard let first = words.first else { return false }
        let isHandle = SessionHandle(text: String(first)) != nil
        // A word that ends in a handle shows two lines without a newline between them.
        let isJoined = words.contains { word in
            word.utf8.count > SessionHandle.byteCount
                && SessionHandle(word.utf8.suffix(SessionHandle.byteCount)) != nil
        }
        guard !isHandle, !isJoined else { throw .severalHandles(line: line) }
        let word = first.lowercased()
        guard word != "rotated" else { return true }
        guard !"rotated".hasPrefix(word) else { throw .truncatedWord(line: line) }
        return false
    }

    /// Returns whether the line is a `# cluster` header with `since` or `continued`, or the
    /// beginning of either word, that is not followed by exactly one valid time.
    private static func isHeaderWithoutTime(_ words: [Substring]) -> Bool {
        guard words.count >= 4, words[0] == "#", words[1] == "cluster" else { return false }
        let kinds: [Start.Kind] = [.new, .continued]
        guard kinds.contains(where: { $0.rawValue.hasPrefix(words[3]) }) else { return false }
        return words.count != 5 || CreationTime(String(words[4])) == nil
    }

    /// A writer that counts its handles also writes a header with the time before each loss.
    private mutating func readLoss(_ line: Int) throws(Problem) {
        guard let header, countLine == line - 1 else { throw .lost(line: line) }
        if let latestLoss, latestLoss.time > header.time { return }
        latestLoss = Start(line: line, time: header.time)
    }

    private mutating func readCount(_ count: Int, _ line: Int) {
        defer { handleCount = count }
        guard let header, header.line == line - 1 else { return }
        countLine = line
        if count > handleCount { noteGap(before: header) }
    }

    private mutating func noteGap(before start: Start) {
        if let latestStart, latestStart.time >= start.time { return }
        latestStart = start
    }

    /// Records the comments of `session events`, and ignores others.
    private mutating func readComment(_ words: [Substring], _ line: Int) {
        if words.count == 4, words == ["#", "follows", words[2], "handles"],
            let count = Int(words[2])
        {
            return readCount(count, line)
        }
        if words.dropLast() == ["#", "complete", "until"], let cluster = currentCluster,
            let time = CreationTime(String(words[3]))
        {
            completeTimes[cluster] = max(time, completeTimes[cluster] ?? time)
        }
        guard words.count >= 3, words[0] == "#", words[1] == "cluster" else { return }
        currentCluster = words[2].lowercased()
        let isFirst = clusters.insert(words[2].lowercased()).inserted
        guard words.count == 5, let time = CreationTime(String(words[4])) else { return }
        let start = Start(line: line, time: time)
        header = start
        if words[3] == Start.Kind.new.rawValue || isFirst { noteGap(before: start) }
    }

    /// Returns the time up to which the list is known to be complete for `cluster`; `nil` if it
    /// does not say, as a list of an application or of an earlier release.
    package func completeUntil(in cluster: String) -> CreationTime? { completeTimes[cluster] }

    /// Throws if the list cannot be from `cluster`, or has a gap after the backup was taken.
    func check(cluster: String, taken: CreationTime) throws(Problem) {
        guard clusters.isEmpty || clusters.contains(cluster) else { throw .otherCluster(cluster) }
        // Within the second of the backup, the order is unknown.
        if let latestLoss, latestLoss.time >= taken { throw .lost(line: latestLoss.line) }
        if let latestStart, latestStart.time > taken {
            throw .startsLate(line: latestStart.line, latestStart.time, taken: taken)
        }
    }
}

extension EndedSessions.Problem {
    /// Whether the line may be truncated and repeated in full later.
    fileprivate var mayBeFragment: Bool {
        switch self {
        case .noHandle, .truncatedWord: true
        case .severalHandles, .invalidTime, .lost, .empty, .otherCluster, .startsLate: false
        }
    }
}

extension EndedSessions.Problem: CustomStringConvertible {
    package var description: String {
        switch self {
        case .noHandle(let line, isLast: true):
            "line \(line), the last one, does not begin with a session's handle. If the list was "
                + "truncated there, sessions that ended later are missing: use a complete "
                + "one, or --end-all"
        case .noHandle(let line, isLast: false):
            "line \(line) does not begin with a session's handle"
        case .severalHandles(let line):
            "line \(line) has more than one handle: write each on a separate line"
        case .truncatedWord(let line):
            "line \(line) is incomplete: its second word may have been 'rotated', and no later "
                + "line repeats it in full. Complete the word"
        case .invalidTime(let line):
            "line \(line) does not end in a time such as 2026-12-20T08:00:00Z, so the list may "
                + "begin after the backup. Correct the time, or use --end-all; or remove the line "
                + "to accept that"
        case .lost(let line):
            "line \(line) says that the cluster dropped events before they were read: "
                + "sessions that ended then would become valid again. Use --end-all; or "
                + "remove the line to accept that"
        case .empty:
            "it contains no handle, so no session would be ended. If none has ended since the "
                + "backup, pass --keep-sessions instead"
        case .otherCluster(let cluster):
            "it is the list of another cluster; the backup is from cluster \(cluster)"
        case .startsLate(let line, let start, let taken):
            "line \(line) says that the list starts again at \(start), but the backup was taken "
                + "at \(taken): sessions that ended in between would become valid again. Add the "
                + "missing part, or use --end-all; or remove the line to accept that. A backup "
                + "made with --from has the time of its least recently written group, which may "
                + "only have been idle"
        }
    }
}

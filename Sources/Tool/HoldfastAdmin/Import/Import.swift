// Copies the keys of a Redis server into a cluster, or compares the two. `ImportRules` decides for
// each key, and the cluster remembers what was copied, so a run needs no state of its own.
//
// It must never put a key's name into an error or a report: names contain the ids of sessions.

package import ClusterStatus
import Commands
import HoldfastWire
import Keyspace

package final class Import {
    /// Counts of keys by what happened to them, and by the reason.
    package struct Report {
        package enum Result: String, CaseIterable {
            case copied, deleted, kept, skipped, undecided
            case equal, different, missing, extra

            package var isProblem: Bool { ![.copied, .deleted, .kept, .equal].contains(self) }
        }

        package fileprivate(set) var counts: [Result: Int] = [:]
        package fileprivate(set) var reasons: [Result: [String: Int]] = [:]
    }

    package var scan = KeyScan()
    package var preference: ImportPreference?
    /// Whether the import may follow one that has ended.
    package var isAgain = false
    package var acceptsNewSource = false
    /// Whether a run has failed midway, for a reason that may pass.
    package private(set) var canRepeat = false
    package private(set) var report = Report()
    /// Called at once: the run may fail later, and its repeat may not notice the same cause.
    package var onWarning: ((String) -> Void)?
    package var onProblem: ((Report.Result, _ key: [UInt8]) -> Void)?

    private let target: ImportTarget
    /// A set, because a key may take several steps.
    private var spared = Set<[UInt8]>()
    private var outdated = 0

    /// A client's writes can change a key's state three times; a lost reply and a limit add two.
    private static let rounds = 6
    /// A busy key may differ at each read.
    private static let checks = 2

    package init(into target: ImportTarget) { self.target = target }

    /// Ends the import. Returns whether one was running.
    package func finish() async throws(ProbeError) -> Bool {
        if let pattern = scan.pattern, try await target.isRunning() {
            try await refuseCopies(outside: pattern)
        }
        return try await target.end()
    }

    /// The end applies to all keys, and the logouts at another source would then not arrive.
    private func refuseCopies(outside pattern: String) async throws(ProbeError) {
        let named = GlobPattern(pattern.utf8)
        let all = KeyScan(progress: scan.progress)
        try await all.run("keys here checked", [target.reader]) { keys throws(ProbeError) in
            let others = keys.filter { !named.matches($0) }
            guard try await target.histories(of: others).contains(where: \.isCopy) else { return }
            throw ProbeError(
                "the import has also copied keys that --match excludes, and it can "
                    + "only end for all; nothing was done. After the last source, run --finish "
                    + "without --match"
            )
        }
    }

    /// Deletes the copies of keys that the source has deleted, and copies all others.
    package func copy(from url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        let source = try await ImportSource(url, tls: tls)
        defer { if source.hasChanged || target.hasEnded { canRepeat = false } }
        // A source that refuses to be read must not use up the first import.
        try await source.watch(scan)
        let isRepeat = try await target.isRunning()
        if !isRepeat { try await prepareFirstRun() }
        try await target.begin(again: isAgain)
        warnOfLimits(source)
        if scan.sessions == nil, !isRepeat { warnOfCommands(source.missingCommands) }
        // Logouts come first, because a full memory may stop the copying.
        let (before, missing) = try await survey(source)
        try await accept(source, before, missing: missing.count)
        if isRepeat, before.copies == 0 {
            // Several sources may fill one database, so this is no error.
            onWarning?(
                "no copy here matches these keys, so the source cannot be compared with that of "
                    + "earlier runs, and counts as a further one; check the URL and --match"
            )
        }
        try await delete(missing, before, from: source)
        try await read(source, "keys copied") { keys throws(ProbeError) in
            // Only a survey can tell a logout from an emptied source.
            try await update(keys.filter { $0.value != .absent }, from: source)
            canRepeat = true
        }
        canRepeat = false
        if before.copies > 0 {
            // The scan misses a key that has expired since the survey, as after a logout by EXPIRE.
            let (after, late) = try await survey(source, except: Set(missing))
            try refuseIfEmptied(after, effect: "this run has stopped")
            try await delete(late, after, from: source)
        }
        // Fails if a group has ended the import since its last step.
        try await target.begin(again: false)
        if outdated > 0 {
            onWarning?("\(outdated) keys that cannot be copied have lost their old copies")
        }
        guard !spared.isEmpty else { return }
        onWarning?(
            "\(spared.count) keys from before this import were left alone, "
                + "although the source may have changed or deleted them; --compare --list FILE "
                + "names those that differ"
        )
    }

    package func compare(with url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        let source = try await ImportSource(url, tls: tls)
        try await source.watch(scan)
        try await read(source, "keys compared") { all throws(ProbeError) in
            let keys = skippingLongNames(all)
            let found = try await target.reader.compare(keys) {
                ($1 == .absent, $0.difference(from: $1))
            }
            for (key, (isMissing, difference)) in zip(keys, found) {
                switch key.value {
                case .absent: break
                case .unsupported(let reason): count(.skipped, key.name, reason)
                case _ where isMissing: count(.missing, key.name)
                default: count(difference == nil ? .equal : .different, key.name, difference)
                }
            }
        }
        try await scan.run("keys here checked", [target.reader]) { keys throws(ProbeError) in
            for key in try await source.missing(keys) { count(.extra, key) }
        }
    }

    private func prepareFirstRun() async throws(ProbeError) {
        // A repeat does without this, because it must carry logouts into a full memory too.
        try await target.reader.tryKey()
        guard !isAgain, await target.isRestored() else { return }
        try await target.beginRestored()
        // Without a rule, any restore undoes logouts, so this is no error.
        onWarning?(
            "this cluster is from a backup. If its predecessor imported this source after that "
                + "backup, sessions that ended there are valid again: to end all, send FLUSHDB in "
                + "database \(target.database)"
        )
    }

    private func warnOfLimits(_ source: ImportSource) {
        if source.isReplica {
            onWarning?(
                "the source is a replica, which may lag behind logouts. Its master counts as "
                    + "another source: change to that now, with --new-source"
            )
        }
        if source.origin.servers == 0 {
            onWarning?(
                "the source does not report its run id, so a restart or a flush is noticed only if "
                    + "most keys are missing; grant its user +info"
            )
        }
    }

    private func warnOfCommands(_ missing: [String]) {
        guard !missing.isEmpty else { return }
        onWarning?(
            "clients of the source use commands that would fail here: "
                + "\(missing.joined(separator: ", ")). If your application does, move only its "
                + "sessions, with --others (docs/guides/one-redis.md)"
        )
    }

    /// Counts the copies, and returns the keys that may have to be deleted.
    private func survey(_ source: ImportSource, except done: Set<[UInt8]> = [])
        async throws(ProbeError) -> (CopySurvey, Words)
    {
        var (survey, found) = (CopySurvey(), Words())
        try await scan.run("keys here checked", [target.reader]) { keys throws(ProbeError) in
            let known = zip(keys, try await target.histories(of: keys)).filter {
                $0.1.state != .own && !done.contains($0.0)
            }
            let missing = try await source.missing(known.map(\.0))
            let rules = source.rules(preferring: preference)
            for (key, history) in known {
                survey.add(history, isMissing: missing.contains(key), by: rules(key))
            }
            found += missing
        }
        return (survey, found)
    }

    /// Throws if the source seems to be a wrong one, and records a new one.
    private func accept(_ source: ImportSource, _ survey: CopySurvey, missing: Int)
        async throws(ProbeError)
    {
        let (sources, current) = (ReplacedSources(target: target), source.origin.source)
        let replaced = try await sources.find(among: [current] + survey.otherSources)
        let isNew = survey.isNew(current, replaced: replaced)
        guard !isNew || acceptsNewSource else {
            let cause =
                replaced.contains(current)
                ? "a run with --new-source has replaced this source"
                : "the copies are from another server or database, or the source has restarted, "
                    + "failed over, or changed its masters or its replication id"
            let lack =
                survey.copies == 0 ? "" : " It lacks \(missing) of \(survey.copies) copied keys."
            throw ProbeError(
                "\(cause); nothing was done.\(lack) Check the URL. If this source "
                    + "has the current data, add --new-source. With several sources, give each "
                    + "its --match"
            )
        }
        if survey.unrecorded > 0 {
            let text =
                "\(survey.unrecorded) keys were copied without a record of their source, so "
                + "another source may undo earlier logouts unnoticed"
            guard !acceptsNewSource || preference == .source else {
                throw ProbeError(
                    "\(text); nothing was done. To accept that, add --prefer source"
                )
            }
            onWarning?(text)
        }
        try refuseIfEmptied(survey, effect: "nothing was done")
        if isNew { try await sources.replace(survey.otherSources, by: current) }
    }

    private func refuseIfEmptied(_ survey: CopySurvey, effect: String) throws(ProbeError) {
        guard survey.isEmptied, preference == nil else { return }
        throw ProbeError(
            "the source lacks \(survey.deletions) of \(survey.copies) keys, so it "
                + "may have lost its data; \(effect). Check the URL. Add --prefer cluster to keep "
                + "their copies, or --prefer source to delete them"
        )
    }

    private func delete(_ missing: Words, _ survey: CopySurvey, from source: ImportSource)
        async throws(ProbeError)
    {
        guard !survey.isEmptied || preference == .source else {
            for key in missing { count(.kept, key) }
            return
        }
        for start in stride(from: 0, to: missing.count, by: KeyReader.pageSize) {
            let keys = try await source.missing(Array(missing[start...].prefix(KeyReader.pageSize)))
            try await update(keys.map { ($0, .absent) }, from: source)
            scan.progress?("deletions checked", start, missing.count)
        }
    }

    /// Updates the keys, and then reads the source again. If this run was delayed, another one may
    /// have carried a logout over, which the outdated value has just undone.
    private func update(_ keys: [Key], from source: ImportSource, checks: Int = checks)
        async throws(ProbeError)
    {
        let written = Dictionary(try await write(keys, from: source)) { $1 }
        guard checks > 0 else { return }
        try await source.read(Array(written.keys)) { current throws(ProbeError) in
            let stale = current.filter { written[$0.name]?.isSame(as: $0.value) == false }
            for key in stale {
                report.counts[written[key.name] == .absent ? .deleted : .copied]? -= 1
            }
            try await update(stale, from: source, checks: checks - 1)
        }
    }

    /// Takes a step for each key, and decides again for keys whose state has changed meanwhile.
    /// Returns the keys that it has copied, or deleted as at the source.
    private func write(_ all: [Key], from source: ImportSource) async throws(ProbeError) -> [Key] {
        var written: [Key] = []
        let rules = source.rules(preferring: preference)
        var keys = skippingLongNames(all)
        for _ in 0..<Self.rounds where !keys.isEmpty {
            let histories = try await target.histories(of: keys.map(\.name))
            let steps = try await steps(keys, histories, rules)
            var replies = try await target.run(
                keys.indices.map {
                    target.commands(
                        steps[$0],
                        keys[$0].name,
                        keys[$0].value,
                        histories[$0],
                        from: rules(keys[$0].name).origin
                    )
                }
            )
            let copied = keys.indices.filter { steps[$0] == .copy && replies[$0] == .integer(1) }
            for index in try await unconfirmed(copied, of: keys) { replies[index] = .integer(0) }
            written += keys.indices.filter {
                replies[$0] == .integer(1)
                    && steps[$0] == (keys[$0].value == .absent ? .drop : .copy)
            }.map { keys[$0] }
            // These may keep a later deadline, although the source has shortened it.
            let noted = keys.indices.filter { steps[$0] == .note && histories[$0].isEarlier }.map {
                keys[$0]
            }
            let same = try await target.reader.compare(noted) { $0.isSame(as: $1) }
            for (key, isSame) in zip(noted, same) where !isSame { spared.insert(key.name) }
            keys = keys.indices.compactMap { record(steps[$0], on: keys[$0], replies[$0]) }
            // The cluster also refuses a key whose logout another run has just carried over.
            let gone = try await source.missing(keys.map(\.name))
            keys = keys.map { gone.contains($0.name) ? ($0.name, .absent) : $0 }
        }
        for key in keys {
            count(.undecided, key.name, "another run has written it, or it reads back wrong")
        }
        return written
    }

    /// Reads copies back, and returns those that differ although no client has written them.
    private func unconfirmed(_ copied: [Int], of keys: [Key]) async throws(ProbeError) -> [Int] {
        let results = try await target.reader.compare(copied.map { keys[$0] }) {
            $1 == .absent ? $1.ends(at: $0.deadline ?? -1) : $1.isSame(as: $0)
        }
        let different = zip(copied, results).filter { !$1 }.map(\.0)
        return zip(different, try await target.histories(of: different.map { keys[$0].name }))
            .filter { [.absent, .copy].contains($1.state) }.map(\.0)
    }

    private func skippingLongNames(_ keys: [Key]) -> [Key] {
        for key in keys where key.name.count > RequestBounds.keyBytesMax {
            count(.skipped, key.name, "a name of more than \(RequestBounds.keyBytesMax) bytes")
        }
        return keys.filter { $0.name.count <= RequestBounds.keyBytesMax }
    }

    private func steps(_ keys: [Key], _ histories: [KeyHistory], _ rules: ([UInt8]) -> ImportRules)
        async throws(ProbeError) -> [ImportRules.Step]
    {
        let written = keys.indices.filter { [.changed, .earlier].contains(histories[$0].state) }
        let values = try await target.reader.compare(written.map { keys[$0] }) {
            (digest: $1.digest, deadline: $1.deadline)
        }
        let here = Dictionary(uniqueKeysWithValues: zip(written, values))
        return histories.enumerated().map { index, history in
            let rules = rules(keys[index].name)
            if case .present(_, _, let end) = keys[index].value,
                let digest = keys[index].value.digest
            {
                return rules.step(
                    for: history,
                    digest: digest,
                    deadline: end,
                    here: here[index]?.digest,
                    deadlineHere: here[index]?.deadline ?? -1
                )
            }
            guard keys[index].value != .absent else { return rules.step(forMissing: history) }
            // The copy of a skipped key is outdated, and may have rights that were taken away.
            return [.copy, .renewed].contains(history.state) ? .drop : .keep
        }
    }

    /// Counts the result of a step, or returns the key if it needs another one.
    private func record(_ step: ImportRules.Step, on key: Key, _ reply: RESPValue) -> Key? {
        if let error = reply.asError { return (key.name, key.value.refused(error.message)) }
        guard reply == .integer(1) else { return key }
        switch (step, key.value) {
        case (_, .unsupported(let reason)):
            count(.skipped, key.name, reason)
            if step == .drop { outdated += 1 }
        case (.copy, _): count(.copied, key.name)
        case (.drop, _): count(.deleted, key.name)
        case (.undecided(let doubt), _): count(.undecided, key.name, doubt.rawValue)
        case (.spare, _):
            spared.insert(key.name)
            if key.value != .absent { count(.kept, key.name) }
        case (.keep, .absent) where preference != .cluster: break
        case (.keep, _), (.note, _): count(.kept, key.name)
        }
        return nil
    }

    private func count(_ result: Report.Result, _ key: [UInt8], _ reason: String? = nil) {
        report.counts[result, default: 0] += 1
        if let reason { report.reasons[result, default: [:]][reason, default: 0] += 1 }
        if result.isProblem { onProblem?(result, key) }
    }

    private func read(
        _ source: ImportSource,
        _ label: String,
        _ body: ([Key]) async throws(ProbeError) -> Void
    ) async throws(ProbeError) {
        var isEmpty = true
        try await scan.run(label, source.readers) { keys throws(ProbeError) in
            isEmpty = isEmpty && keys.isEmpty
            try await source.read(keys, body)
        }
        try await source.verify()
        guard isEmpty else { return }
        onWarning?("the source has no such keys; check its database and \(scan.option)")
    }
}

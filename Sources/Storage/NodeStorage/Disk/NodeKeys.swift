// Manages the keys with which a node's files are sealed (encrypted at rest).
//
// The keys form a ring: the active key encrypts new data, and the others decrypt older files. The
// disk and snapshot threads report which keys their files use. An operator can reload the keys; the
// reload is refused if it would drop a key that is still in use.

package import ClusterConfig
import LogStore
package import Logging
import NIOConcurrencyHelpers
package import NodeBasics
package import Sealing

package final class NodeKeys: Sendable {
    /// The keys that encrypt the log's file (the journal) and the snapshots. A `nil` element means
    /// unencrypted; a `nil` set means unknown.
    private struct Usage {
        var journal: Set<KeyID?>?
        var snapshots: Set<KeyID?>?
    }

    package let keys: SealingKeys
    private let source: KeySource?
    private let usage = NIOLockedValueBox(Usage())
    /// Why the keys are not locked in memory.
    private let lockFailure = NIOLockedValueBox<String?>(nil)
    private let isReloadFailed = NIOLockedValueBox(false)

    init(_ keys: SealingKeys, source: KeySource? = nil) {
        self.keys = keys
        self.source = source
        if let ring = keys.ring { lockInMemory(ring) }
    }

    /// Reads the keys for the first time.
    package static func read(_ settings: AtRest) throws(FatalReason) -> NodeKeys {
        do {
            return NodeKeys(try settings.readKeys(), source: settings.source)
        } catch {
            throw FatalReason(error)
        }
    }

    // MARK: Warnings

    private func lockInMemory(_ ring: KeyRing) {
        lockFailure.withLockedValue { $0 = ring.lockInMemory() }
    }

    /// Warns if the keys or, with encrypted files, the sessions can reach the disk through swap.
    package func checkSwap(_ found: inout [SetupWarning]) {
        if let reason = lockFailure.withLockedValue(\.self) {
            found.warning(
                """
                the keys cannot be locked in memory, and may reach swap: raise the limit of locked \
                memory (LimitMEMLOCK in a systemd unit, ulimit -l)
                """,
                check: .swap,
                ["reason": "\(reason)"]
            )
        }
        let areas = keys.current == nil ? [] : SwapSpace().exposed()
        guard !areas.isEmpty else { return }
        found.warning(
            """
            swap is on and not encrypted: sessions can reach the disk unencrypted. Turn it off \
            (swapoff -a), encrypt it, or keep this process out of it (MemorySwapMax=0 in its \
            systemd unit)
            """,
            check: .swap,
            ["swap": "\(areas.joined(separator: ", "))"]
        )
    }

    /// Returns why the keys file would fail the next start; `nil` if it would not.
    package func problemOfFile() -> String? {
        guard case .file(let path)? = source, let old = keys.ring else { return nil }
        do {
            let ring = try KeyFile.read(path)
            return needed(of: old).first { !ring.contains($0) }.map { "\(path) lacks key \($0)" }
        } catch {
            return "\(error)"
        }
    }

    // MARK: Keys in use

    func record(journal: Set<KeyID?>) { usage.withLockedValue { $0.journal = journal } }

    /// Notes the keys of the snapshots; `nil` if they cannot be read.
    func record(snapshots: Set<KeyID?>?) { usage.withLockedValue { $0.snapshots = snapshots } }

    /// The keys with which the files are sealed, as last reported; `nil` if not all are known. A
    /// `nil` element stands for files that are not encrypted.
    package var inUse: Set<KeyID?>? {
        usage.withLockedValue { usage in
            guard let journal = usage.journal, let snapshots = usage.snapshots else { return nil }
            return journal.union(snapshots)
        }
    }

    /// Returns the keys of `ring` that are still needed; all of them if usage is unknown.
    private func needed(of ring: KeyRing) -> [KeyID] {
        guard let inUse else { return ring.ids.map(\.id) }
        // Writes in progress use the active key.
        return inUse.union([ring.active]).compactMap { $0 }
    }

    // MARK: Reloading

    /// Whether the last `reload` has refused the keys, or could not read them.
    package var hasReloadFailed: Bool { isReloadFailed.withLockedValue { $0 } }

    /// Reads the keys again. If that fails, or if a key that is still needed is missing, the
    /// previous keys stay in use. Blocks the thread. Returns `true` if the keys are new.
    package func reload(_ logger: Logger) -> Bool {
        guard let source, let old = keys.ring else {
            logger.notice("nothing is encrypted here: there are no keys to read again")
            return false
        }
        isReloadFailed.withLockedValue { $0 = true }
        let ring: KeyRing
        do {
            ring = try source.read()
        } catch {
            logger.error(
                "cannot read the keys again; the previous ones stay in use",
                metadata: ["reason": "\(error)"]
            )
            return false
        }
        if let missing = needed(of: old).first(where: { !ring.contains($0) }) {
            logger.error(
                "the new keys lack one that is still needed; the previous ones stay in use",
                metadata: ["key": "\(missing)"]
            )
            return false
        }
        isReloadFailed.withLockedValue { $0 = false }
        guard ring != old else {
            logger.notice("the keys have not changed", metadata: ["active": "\(old.active)"])
            return false
        }
        lockInMemory(ring)
        keys.replace(with: ring)
        // A write in progress may still use the old key, so count it as in use until the threads
        // report again. Do this after the replacement: every such write has then started, and its
        // thread will include the key in its next report.
        usage.withLockedValue { usage in
            usage.journal?.insert(old.active)
            usage.snapshots?.insert(old.active)
        }
        logger.notice(
            "the keys were read again; files that use other keys will be encrypted again",
            metadata: ["active": "\(ring.active)", "keys": "\(ring.ids.count)"]
        )
        return true
    }
}

// Renews the node's certificate long before it expires, and reads the operator's certificate files
// again when they change.

import ClusterConfig
import LogStore
import Logging
import NIOPosix
import NodeStorage
import Sealing
import Transport

struct CertificateWatch {
    let context: NodeContext

    private static let interval = Duration.seconds(60)

    /// Polls until its task is cancelled. Returns at once if connections are not encrypted.
    func run() async {
        guard let transport = context.configuration.transport else { return }
        let paths = transport.files.map { [$0.certificate, $0.privateKey] } ?? []
        // Starts empty, so that the first poll reloads the files: they may have changed since
        // startup read them.
        var loadedStatuses: [FileStatus?] = []
        // Poll the files' status: replacing a link or a mount causes no file system event for them.
        while (try? await Task.sleep(for: Self.interval)) != nil {
            // The status follows symbolic links, so it also changes if a link in the path is
            // replaced.
            let statuses = paths.map { FileStatus($0) }
            guard statuses != loadedStatuses || context.encryption.isRenewalDue else { continue }
            // This fails only when the process ends.
            let didReload = try? await NIOThreadPool.singleton.runIfActive {
                context.reloadCertificates()
            }
            // If they could not be read, try again.
            guard didReload == true else { continue }
            loadedStatuses = statuses
            context.logger.warnOfSetup(context.encryption.checkCertificate)
        }
    }
}

extension NodeContext {
    /// Reads the certificates again, for new connections. If that fails, returns `false`, and the
    /// previous ones stay in use. Blocks.
    @discardableResult
    func reloadCertificates() -> Bool {
        do {
            try encryption.reload { keys.keys.ring }
            if configuration.transport != nil { logger.notice("certificates read again") }
            return true
        } catch {
            logger.error(
                "cannot read the certificates again; the previous ones stay in use",
                metadata: ["reason": "\(error)"]
            )
            return false
        }
    }
}

// What runs a node. The steps for a reload, a restart and backups depend on it.

import Glibc

package enum Platform: String, Sendable {
    case systemd, kubernetes, container, other

    /// Read this before the environment loses the variables of the service manager.
    package static let ofThisProcess: Platform =
        if getenv("KUBERNETES_SERVICE_HOST") != nil {
            .kubernetes
        } else if getenv("NOTIFY_SOCKET") != nil {
            .systemd
        } else if getppid() <= 1,
            access("/.dockerenv", F_OK) == 0 || access("/run/.containerenv", F_OK) == 0
        {
            .container
        } else {
            .other
        }
}

// Runs the nodes of `holdfast dev` as child processes.
//
// No node must outlive this process, even if it is killed. So each node reads from a pipe that only
// this process can write to, and stops when the pipe is closed.

package import ClusterConfig
import FoundationEssentials
import Glibc
package import NodeBasics
package import Sealing
import TextFiles

package final class DevNodes {
    /// How long the nodes may take to stop before they are killed.
    private static let stopTimeout = Duration.seconds(10)
    /// The size of the end of a log in which its last line is searched.
    private static let logTailBytes = 4_096

    private let directory: DevDirectory
    private let isInsecure: Bool
    private var lifeline: [CInt] = [-1, -1]
    /// The process ids of the running nodes, by name.
    package private(set) var pids: [String: CInt] = [:]

    package init(_ directory: DevDirectory, isInsecure: Bool = false) {
        (self.directory, self.isInsecure) = (directory, isInsecure)
    }

    /// The `holdfastd` next to this program, which is of the same release; else the one in PATH.
    package static var program: String {
        let own = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        guard let own else { return "holdfastd" }
        let sibling = splitPath(own).directory + "holdfastd"
        return access(sibling, X_OK) == 0 ? sibling : "holdfastd"
    }

    package func start(_ node: NodeConfiguration) throws(FatalReason) {
        let path = directory.log(of: node)
        let log = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard log >= 0, lifeline[0] >= 0 || pipe(&lifeline) == 0 else {
            let reason = String(cString: strerror(errno))
            throw .disk("\(path) cannot be opened: \(reason)")
        }
        defer { close(log) }
        for end in lifeline { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        let arguments =
            [
                Self.program, "--config", directory.configurationPath, "--node", node.name,
                "--data",
                directory.data(of: node), "--stop-with-input",
            ] + (isInsecure ? ["--insecure"] : [])
        do {
            pids[node.name] = try Spawn.inBackground(
                arguments,
                input: lifeline[0],
                output: log,
                errorOutput: log
            )
        } catch {
            throw .unavailable(
                "\(arguments[0]) cannot be started: \(error.reason). Put holdfastd next to "
                    + "holdfast, or in PATH"
            )
        }
    }

    /// Returns the nodes that have ended since the last call.
    package func reap() -> [(node: NodeConfiguration, status: CommandExitStatus)] {
        directory.configuration.nodes.compactMap { node in
            guard let status = pids[node.name].flatMap(CommandExitStatus.init(reaping:)) else {
                return nil
            }
            pids[node.name] = nil
            return (node, status)
        }
    }

    /// Returns the last line of a node's log: the reason, if the node has ended with an error.
    package func lastLine(of node: NodeConfiguration) -> String {
        let file = open(directory.log(of: node), O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: Self.logTailBytes)
        let start = max(0, lseek(file, 0, SEEK_END) - bytes.count)
        let count = max(0, pread(file, &bytes, Self.logTailBytes, start))
        let line = bytes[..<count].split(separator: UInt8(ascii: "\n")).last ?? []
        return String(decoding: line, as: UTF8.self)
    }

    /// Returns when all nodes have ended.
    package func stop() {
        let deadline = ContinuousClock.now + Self.stopTimeout
        // SIGCONT resumes a node that the user has paused.
        for signal in [SIGTERM, SIGCONT] { for pid in pids.values { kill(pid, signal) } }
        // The second limit is for a node that hangs in a disk access.
        while !pids.isEmpty, .now < deadline + Self.stopTimeout {
            if .now >= deadline { for pid in pids.values { kill(pid, SIGKILL) } }
            usleep(10_000)
            _ = reap()
        }
    }
}

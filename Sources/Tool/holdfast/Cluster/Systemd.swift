// Starts the package's units, for `holdfast join` and `holdfast restore`.

import Bytes
import ClusterConfig
import Glibc
import HoldfastAdmin
import NodeBasics
import Sealing

enum Systemd {
    static var isRunning: Bool { access("/run/systemd/system", F_OK) == 0 }

    /// The package's unit finds its node alone, and can write only to the package's directory.
    static func prepareNode(named name: String?, data: String, _ files: inout Installation)
        async throws
    {
        var settings = name.map { ["Environment=HOLDFAST_NODE=\($0)"] } ?? []
        if !(data + "/").hasPrefix(NodeConfiguration.packageData + "/") {
            settings.append("ReadWritePaths=\(JSON.quote(data))")
            _ = try await execute(
                access(data, F_OK) == 0
                    ? ["chown", "-R", "holdfast:", data]
                    : ["install", "-d", "-o", "holdfast", "-g", "holdfast", "-m", "700", data]
            )
        }
        guard !settings.isEmpty else { return }
        let text = (["[Service]"] + settings).map { $0 + "\n" }.joined()
        try files.write(text, to: "/etc/systemd/system/holdfast.service.d/join.conf")
    }

    /// Runs `systemctl` with each list of arguments.
    static func run(_ commands: [[String]]) async throws {
        for arguments in commands {
            let command = "systemctl " + arguments.joined(separator: " ")
            reportError("running: \(command)")
            guard try await execute(["systemctl", "--quiet"] + arguments) else {
                throw CommandFailure(
                    "the files are installed, but '\(command)' has failed. Mend that, and "
                        + "run it again"
                )
            }
        }
    }

    /// Runs a program, whose output goes to standard error. Returns whether it has succeeded.
    static func execute(_ arguments: [String]) async throws -> Bool {
        let pid: CInt
        do {
            pid = try Spawn.inBackground(
                arguments,
                output: STDERR_FILENO,
                errorOutput: STDERR_FILENO
            )
        } catch {
            throw FatalReason.unavailable("\(arguments[0]) cannot be started: \(error.reason)")
        }
        // As long as the unit gives a backup.
        let status = await poll(for: .seconds(7_200), every: .milliseconds(50)) {
            CommandExitStatus(reaping: pid)
        } until: {
            $0 != nil
        }
        return status == .exitCode(0)
    }
}

// Sends backups through pipes, and verifies them, with an operator's command lines.

import Foundation
import TestConditions
import Testing

@Suite("Backups in pipes", .realTime, .serialized)
struct BackupPipeTests {
    /// Runs a line in the cluster's directory, which also has the temporary files in `tmp`.
    private func run(_ line: String, _ cluster: TestCluster) throws -> (code: Int32, text: String) {
        let programs = NodeProcess.executable("holdfast").dropLast("holdfast".count)
        return try cluster.holdfast(
            ["-o", "pipefail", "-c", "cd '\(cluster.directory)' && mkdir -p tmp && \(line)"],
            program: "/bin/bash",
            environment: [
                "PATH": "\(programs):/usr/bin:/bin", "TMPDIR": cluster.directory + "/tmp",
                "HOLDFAST_CONFIG": cluster.configurationPath,
            ]
        )
    }

    @Test("a backup passes through pipes; a broken pipe is refused and leaves no file")
    func pipes() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 2) { cluster in
            func expect(_ line: String, _ code: Int32, _ part: String) throws {
                let result = try run(line, cluster)
                #expect(result.code == code && result.text.contains(part), "\(line): \(result)")
                #expect(try run("ls -A tmp", cluster).text == "", "\(line)")
            }
            try cluster.write(0..<20)
            try expect("holdfast backup - --json | cat > saved", 0, "\"recorded\":false")
            try expect("holdfast verify saved", 0, "20 values")
            try expect("cat saved | holdfast verify - --json", 0, "\"sound\":true")
            func hasRecord() throws -> Bool {
                let client = try RawClient(port: cluster.port(of: "n1"))
                return try client.ask("INFO holdfast")[0].contains(/last_backup_time:[1-9]/)
            }
            #expect(try !hasRecord())
            try expect("holdfast verify - --record --json < saved", 0, "\"recorded\":true")
            try await cluster.wait(hasRecord)

            // The reader has ended before the backup starts.
            try expect("exec 3> >(true); wait $!; holdfast backup - >&3", 74, "Broken pipe")
            try expect("holdfast backup - > /dev/full", 74, "No space left")
            try expect("holdfast backup - > /dev/ptmx", 64, "terminal")
            try expect("TMPDIR=missing holdfast backup - > none", 74, "TMPDIR")
            for length in [0, 35, 100, -1] {
                try expect("head -c \(length) saved | holdfast verify - --record", 65, "cut short")
            }
            try expect("cat saved saved | holdfast verify - --json", 65, "\"sound\":false")
            try expect("cat saved saved | holdfast verify -", 65, "such as a second backup")
            try expect("holdfast verify - < /dev/zero", 65, "damaged at byte 0")
            // Only the keys show a change in the last bytes.
            let changed = "{ head -c -16 saved; echo 123456789012345; }"
            try expect("\(changed) | holdfast verify -", 65, "damaged")
            try expect("HOLDFAST_CONFIG= holdfast verify saved", 78, "is sealed with the key")

            try cluster.crash("n1")
            try expect("holdfast verify saved --record", 0, "warning: the backup is good")
            let salvage = "holdfast backup - --from '\(cluster.data("n1"))'"
            try expect("\(salvage) | holdfast verify -", 0, "20 values")
            try cluster.reconfigure("cluster-id: 1", "cluster-id: 9")
            try expect("holdfast verify saved --record", 1, "it is from cluster 1")
            let restore = "holdfast restore - --keep-sessions --node n1 --data new"
            try expect("head -c -1 saved | \(restore)", 65, "cut short")
            try expect("test ! -e new -a ! -e ./- && cat saved | \(restore)", 0, "20 values")
        }
    }
}

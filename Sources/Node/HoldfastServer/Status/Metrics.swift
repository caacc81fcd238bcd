// Writes a node's report in the text format of Prometheus. Names do not change between releases:
// alert rules and dashboards depend on them.

import Bytes
import ClusterStatus
import Fitness
import HttpPort
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import Replica
import StateMachine

struct Metrics {
    private let node: NodeContext
    private let report: NodeReport
    private var output = MetricsOutput()

    init(of node: NodeContext, _ http: HttpServer) {
        self.node = node
        report = node.report()
        writeNode()
        writeResources()
        writeRequests()
        output.write(http)
        writeSessions()
        writeApplications()
        writeGroups()
        write(ProcessStatistics())
    }

    var text: String { output.text }

    private mutating func writeNode() {
        output.gauge("holdfast_starting", "1 while the node reads its data.", 0)
        output.family("holdfast_build_info", .gauge, "The node's name and release.") {
            $0.sample(["version": report.version, "node": report.name], 1)
        }
        output.gauge("holdfast_uptime_seconds", "Time since the start.", report.uptimeSeconds)
        output.gauge(
            "holdfast_unfinalized_groups",
            "Groups below the cluster level that this release supports.",
            node.board.snapshot().count { $0.level < .latest }
        )
        if let seconds = report.certificateSeconds {
            output.gauge(
                "holdfast_certificate_expiry_seconds",
                "Time until the node's certificate expires.",
                seconds
            )
        }
        output.gauge(
            "holdfast_last_backup_timestamp_seconds",
            "Time of the cluster's last complete backup; 0 if there was none.",
            report.lastBackup
        )
        output.gauge(
            "holdfast_backup_current_timestamp_seconds",
            "Time at which this node last learned that the followed backup is current, or 0.",
            report.backupCurrentAt
        )
        output.gauge(
            "holdfast_config_last_reload_successful",
            "0 if the last SIGHUP could not read the configuration, keys or certificates.",
            report.reload.isSuccessful ? 1 : 0
        )
        output.gauge(
            "holdfast_config_last_reload_success_timestamp_seconds",
            "Time of the last successful reload, or of the start.",
            report.reload.succeededAt
        )
        output.gauge(
            "holdfast_config_pending_settings",
            "Settings that a reload found changed, and that need a restart.",
            report.reload.pending.count
        )
        output.family(
            "holdfast_peer_round_trip_seconds",
            .gauge,
            "Round trip to another node, as the kernel estimates it."
        ) { family in
            for (peer, time) in report.roundTrips.sorted(by: { $0.key < $1.key }) {
                family.sample(["peer": "\(peer)"], microseconds: time)
            }
        }
    }

    private mutating func writeMemory() {
        let watch = node.memoryWatch.withLockedValue { $0 }
        output.gauge("holdfast_memory_bytes", "Memory of sessions and values.", report.memoryBytes)
        output.family("holdfast_memory_part_bytes", .gauge, "What fills that memory.") { family in
            for (name, bytes) in node.board.memoryParts { family.sample(["part": name], bytes) }
        }
        output.gauge(
            "holdfast_memory_limit_bytes",
            "limits.max-memory; 0 for no limit.",
            report.memoryBytesMax
        )
        output.gauge(
            "holdfast_machine_memory_bytes",
            "Memory of the machine or container.",
            watch.hostBytes
        )
        output.gauge(
            "holdfast_backlog_bytes",
            "Memory of logs, and of old values in snapshots.",
            node.shared.memory.withLockedValue(\.use.backlog)
        )
        output.counter(
            "holdfast_trimmed_records_total",
            "Tombstones and records of devices that gave way to logins.",
            node.board.trimmedCount
        )
        output.counter(
            "holdfast_dropped_uses_total",
            "Uses of sessions that were not logged ahead of need.",
            node.board.snapshot().reduce(0) { $0 + $1.droppedUseCount }
        )
        output.family(
            "holdfast_writes_slowed_seconds_total",
            .counter,
            "Time in which writes waited for snapshots."
        ) {
            $0.sample([:], microseconds: UInt64(watch.slowedMilliseconds) * 1_000)
        }
    }

    private mutating func writeFitness() {
        output.family("holdfast_unfit", .gauge, "1 for the cause that keeps the node from leading.")
        { family in
            for ailment in Ailment.allCases {
                family.sample(["cause": ailment.name], report.ailment == ailment ? 1 : 0)
            }
            family.sample(["cause": "bad-link"], report.badLinks.isEmpty ? 0 : 1)
        }
        output.family("holdfast_storage_fault", .gauge, "1 for each lasting error of the storage.")
        { family in
            for fault in StorageFault.allCases {
                let isPresent = report.storageFaults.contains(fault)
                family.sample(["fault": fault.rawValue], isPresent ? 1 : 0)
            }
        }
        output.gauge(
            "holdfast_clock_error_seconds",
            "How far the host's clock, or a group's date, is from the clocks of most hosts.",
            max(
                abs(report.clockOffsetSeconds),
                report.clockDisputeSeconds,
                report.loggedSecondsAhead,
                report.loggedSecondsBehind
            )
        )
    }

    private mutating func writeResources() {
        writeMemory()
        writeFitness()
        if let free = report.diskFreeBytes {
            output.gauge("holdfast_disk_free_bytes", "Free space on the disk with the data.", free)
        }
        output.family(
            "holdfast_disk_condition",
            .gauge,
            "1 for the condition of the disk: ok, stalled, low, full or failing."
        ) { family in
            for condition in [DiskCondition.ok, .stalled, .low, .full, .failing] {
                family.sample(
                    ["condition": condition.rawValue],
                    report.disk == condition ? 1 : 0
                )
            }
        }
        output.gauge("holdfast_clients", "Connections of clients.", report.clients.connected)
        output.gauge("holdfast_clients_limit", "limits.clients.", report.clients.max)
        output.counter(
            "holdfast_connections_total",
            "Connections that clients opened.",
            report.clients.accepted
        )
        output.counter(
            "holdfast_connections_refused_total",
            "Connections beyond the limit.",
            report.clients.refused
        )
        output.gauge(
            "holdfast_clients_memory_bytes",
            "Memory of clients' requests and unsent replies.",
            report.clients.memoryBytes
        )
        output.counter(
            "holdfast_clients_evicted_total",
            "Clients that were closed, because all together held too much memory.",
            report.clients.evicted
        )
    }

    private mutating func writeRequests() {
        output.family(
            "holdfast_request_duration_seconds",
            .histogram,
            "From reading a client's request to its reply, at the node that the client asked."
        ) {
            $0.histogram(["kind": "read"], report.reads)
            $0.histogram(["kind": "write"], report.writes)
        }
        output.family(
            "holdfast_sync_duration_seconds",
            .histogram,
            "Writing to the log, until it is on the disk."
        ) { $0.histogram([:], report.syncs) }
        output.family(
            "holdfast_turn_duration_seconds",
            .histogram,
            "One turn of an event loop for its shard groups."
        ) { $0.histogram([:], report.turns) }
        let commands = node.commandReports
        output.family("holdfast_commands_total", .counter, "Requests by command.") { family in
            for command in commands {
                family.sample(["command": command.name], command.times.count)
            }
        }
        output.family(
            "holdfast_command_failures_total",
            .counter,
            "Requests by command that were answered with an error."
        ) { family in
            for command in commands where command.failures > 0 {
                family.sample(["command": command.name], command.failures)
            }
        }
        output.family(
            "holdfast_errors_total",
            .counter,
            "Replies that were errors, by their first word; SCRIPT for those of scripts."
        ) { family in
            for (code, count) in report.errors.sorted(by: { $0.key < $1.key }) {
                family.sample(["code": code], count)
            }
        }
    }

    private mutating func writeSessions() {
        output.gauge("holdfast_sessions", "Sessions of the groups led here.", report.sessions)
        let led = node.board.snapshot().filter { $0.role == .leader }
        output.gauge(
            "holdfast_session_keys",
            "The part of holdfast_sessions that are keys of middlewares.",
            led.reduce(0) { $0 + $1.sessionKeys }
        )
        output.gauge(
            "holdfast_session_key_marks",
            "Deleted session keys that the groups led here remember.",
            led.reduce(0) { $0 + $1.marks }
        )
        output.gauge("holdfast_values", "Values of the groups led here.", report.values)
        output.family(
            "holdfast_session_events_total",
            .counter,
            "Events of sessions in the whole cluster. Every node counts all of them: take the "
                + "median, not the sum."
        ) { family in
            for (kind, count) in report.events.sorted(by: { $0.key < $1.key }) {
                family.sample(["event": kind], count)
            }
        }
        output.counter(
            "holdfast_unknown_ids_total",
            "Session ids that do not exist.",
            report.unknownIDs.total
        )
        output.counter(
            "holdfast_denials_total",
            "Wrong passwords, and commands without permission.",
            report.denials.total
        )
    }

    private mutating func writeApplications() {
        let (table, loads) = (node.users.applications, node.userLoads)
        let usage = node.board.snapshot().reduce(Usage.zero) { $0 + $1.usage }
        func family(
            _ name: String,
            _ kind: MetricsOutput.Kind,
            _ help: String,
            _ value: (ApplicationID) -> some BinaryInteger
        ) {
            output.family(name, kind, help) { family in
                for id in table.ids { family.sample(["app": table.name(of: id)], value(id)) }
            }
        }
        family("holdfast_app_memory_bytes", .gauge, "Memory of an application on this node.") {
            usage.memoryBytes(of: table.scope(of: $0))
        }
        family("holdfast_app_memory_limit_bytes", .gauge, "Its --max-memory; 0 for no limit.") {
            table[$0]?.memoryBytesMax ?? 0
        }
        family("holdfast_app_sessions", .gauge, "Its sessions on this node, without session keys.")
        {
            usage.sessions(of: $0).count
        }
        family("holdfast_app_requests_total", .counter, "Its requests to this node.") { id in
            loads.filter { $0.application == table.name(of: id) }.reduce(0) {
                $0 + $1.counts.requests
            }
        }
        output.family(
            "holdfast_database_memory_bytes",
            .gauge,
            "Memory of a database on this node."
        ) { family in
            for (number, stored) in usage.databases.enumerated() where stored.count > 0 {
                family.sample(["database": "\(number)"], stored.bytes)
            }
        }
    }

    private mutating func writeGroups() {
        func family(
            _ name: String,
            _ help: String,
            _ value: (NodeReport.Group) -> some BinaryInteger
        ) {
            output.family(name, .gauge, help) { family in
                for (number, group) in report.groups.enumerated() {
                    family.sample(["group": "\(number)"], value(group))
                }
            }
        }
        family("holdfast_group_has_leader", "1 if this node knows the group's leader.") {
            $0.leader == 0 ? 0 : 1
        }
        family("holdfast_group_is_leader", "1 if this node leads the group.") {
            $0.isLeader ? 1 : 0
        }
        family("holdfast_group_is_held", "1 unless the group is placed on other nodes.") {
            $0.isAbsent ? 0 : 1
        }
        family("holdfast_group_term", "The term, which rises with each election.") { $0.term }
        family("holdfast_group_members", "Nodes that store the group.") { $0.members.count }
        family(
            "holdfast_group_unapplied_entries",
            "Entries that are committed but not applied here."
        ) {
            $0.commit > $0.applied ? $0.commit - $0.applied : 0
        }
        output.gauge(
            "holdfast_groups_repairing",
            "Groups in which this node does not vote, since it has lost a part of their log.",
            report.repairing
        )
        output.family("holdfast_clone", .gauge, "1 for each peer whose clone this node refuses.") {
            for (peer, host) in report.clones.sorted(by: <) {
                $0.sample(["peer": "\(peer)", "host": host], 1)
            }
        }
    }

    private mutating func write(_ statistics: ProcessStatistics) {
        output.gauge(
            "process_resident_memory_bytes",
            "Memory of the process that is in RAM.",
            statistics.residentBytes
        )
        output.family("process_cpu_seconds_total", .counter, "CPU time of the process.") {
            $0.sample([:], microseconds: statistics.cpuMicroseconds)
        }
        output.gauge("process_open_fds", "Open files and connections.", statistics.openFiles)
        output.gauge(
            "process_max_fds",
            "Limit of open files and connections.",
            statistics.openFilesMax
        )
    }
}

// `HOLDFAST UPGRADE`, which raises the cluster level after all nodes run a new release.
//
// Between nodes FINALIZE ends with `SLOT n` and applies only to that slot's group.
//
// The level selects the formats and features that the cluster uses; see `ClusterLevel`.

import Bytes
import HoldfastWire
import StateMachine

extension CommandTable {
    static let upgrade: [CommandRow] = [
        .init(
            "HOLDFAST UPGRADE subcommand [argument...]",
            "Reports and raises the cluster's format.",
            .admin
        ),
        .init(
            "HOLDFAST UPGRADE STATUS",
            "Returns the formats of this node's groups, and the highest that it supports.",
            .monitor,
            local: .upgradeStatus
        ),
        .init(
            "HOLDFAST UPGRADE HOLD",
            "Keeps the format from rising by itself, until FINALIZE.",
            .admin,
            local: .holdUpgrade
        ),
        .init(
            "HOLDFAST UPGRADE FINALIZE [LEVEL level] [SLOT slot]",
            "Raises the format of all groups, by default to the latest.",
            .admin,
            RequestReader.finalizeUpgrade
        ),
    ]
}

extension RequestReader {
    func finalizeUpgrade(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        var level = ClusterLevel.latest
        if end == 5, frame.equals(3, "LEVEL") {
            level = ClusterLevel(rawValue: try number(frame, 4, in: 1...UInt8.max))
        } else if end != 3 {
            throw .syntax
        }
        guard let slot else { return .multiGroup(.raiseLevel(level)) }
        return .keyed(slot: slot, action: .write(.raiseLevel(level)) { $0.reply })
    }
}

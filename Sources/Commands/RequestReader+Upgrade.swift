// Parses `HOLDFAST UPGRADE`, which raises the cluster level after all nodes run a new release.
//
//     HOLDFAST UPGRADE STATUS
//     HOLDFAST UPGRADE FINALIZE [LEVEL n]     in all groups, by default to the latest level
//
// Between nodes FINALIZE ends with `SLOT n` and applies only to that slot's group.
//
// The level selects the formats and features that the cluster uses; see `ClusterLevel`.

package import Bytes
import HoldfastWire
import StateMachine

extension RequestReader {
    func finalizeUpgrade(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        var level = ClusterLevel.latest
        if end == 5, frame.equals(3, "LEVEL") {
            guard let number = UInt8(exactly: try integer(frame, 4)), number > 0 else {
                throw .notInteger
            }
            level = ClusterLevel(rawValue: number)
        } else if end != 3 {
            throw .syntax
        }
        guard let slot else { return .multiGroup(.raiseLevel(level)) }
        return .keyed(slot: slot, action: Self.action(raisingLevelTo: level))
    }

    package static func action(raisingLevelTo level: ClusterLevel) -> Action {
        .write(.raiseLevel(level), .okOrNull)
    }
}

// What a node reports about its memory, in its log, in INFO and in the verdict.

package enum MemoryWarning: String, CaseIterable, Sendable {
    case limitTooHigh = "limit-too-high"
    case nearlyOut = "nearly-out"
    case slowed

    package var text: String {
        switch self {
        case .limitTooHigh:
            "limits.max-memory does not fit the machine, which needs twice as much memory, "
                + "and 512 MiB at least"
        case .nearlyOut:
            "the node uses over 90 % of the machine's memory, and may be killed: add memory"
        case .slowed:
            "the disk slows writes down, because snapshots do not keep up: use a faster "
                + "disk, or raise limits.max-memory"
        }
    }
}

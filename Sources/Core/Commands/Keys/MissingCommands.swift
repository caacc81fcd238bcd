// The commands of Redis that Holdfast does not have, so that a refusal can say what is missing.

enum MissingCommands {
    private static let features: [(feature: String, commands: String)] = [
        (
            "sorted sets",
            """
            BZMPOP BZPOPMAX BZPOPMIN ZADD ZCARD ZCOUNT ZDIFF ZDIFFSTORE ZINCRBY ZINTER ZINTERCARD \
            ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE ZRANGEBYLEX \
            ZRANGEBYSCORE ZRANGESTORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE \
            ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION ZUNIONSTORE
            """
        ),
        (
            "queues, only short lists",
            "BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH LMOVE LMPOP LPOS RPOPLPUSH"
        ),
        (
            "streams",
            """
            XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP \
            XREVRANGE XTRIM
            """
        ),
        ("bitmaps", "BITCOUNT BITFIELD BITOP BITPOS GETBIT SETBIT"),
        ("functions, only scripts", "FCALL_RO FCALL FUNCTION"),
        ("commands across databases", "MOVE SWAPDB"),
    ]

    static func feature(of command: String) -> String? { byCommand[command.uppercased()] }

    private static let byCommand = Dictionary(
        uniqueKeysWithValues: features.flatMap { feature, commands in
            commands.split(separator: " ").map { (String($0), feature) }
        }
    )
}

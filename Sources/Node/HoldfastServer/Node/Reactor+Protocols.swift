// Declares the protocols by which other modules know a reactor.

import HttpPort
import NodeCore
import NodeStorage

extension Reactor: GroupOwner {}
extension ReactorCore: TurnQueue {}

// Declares the protocols by which other modules know a reactor.

import HttpPort
import NodeStorage

extension Reactor: GroupOwner {}
extension Reactor: TurnQueue {}

// Declares the protocols by which other modules know a reactor.

import NodeStorage

extension Reactor: GroupOwner {}

// Finds the users at the end of a log that is not applied yet. A node learns only from a leader
// what is committed, so without a majority it would keep the users of its snapshot, however old.

import Bytes

package struct LoggedUsers {
    private var users: UserTable
    private var applications: ApplicationTable

    package init(after machine: StateMachine) {
        (users, applications) = (machine.users, machine.applications)
    }

    package var all: [User] { users.all }

    /// Ignores invalid bytes: the replica reports them when it applies the entry.
    package mutating func read(entry: ArraySlice<UInt8>) {
        for command in EntryPayload.decode(entry).commands {
            switch command.withoutAuditWrapper {
            case .user(let change): _ = users.apply(change, applications, at: .latest)
            case .applications(let change): _ = users.apply(change, to: &applications)
            default: break
            }
        }
    }
}

// The subscriptions at this node.

import Glibc
import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import StateMachine

/// A channel or a pattern of one application.
struct Topic: Hashable, Sendable {
    let name: [UInt8]
    let isPattern: Bool
    let application: ApplicationID
    /// A name can be long, and is looked up several times.
    private let nameHash: Int

    init(name: [UInt8], isPattern: Bool, in application: ApplicationID) {
        self.application = application
        self.name = name
        self.isPattern = isPattern
        var hasher = Hasher()
        name.withUnsafeBytes { hasher.combine(bytes: $0) }
        nameHash = hasher.finalize()
    }

    /// An array would compare each of its bytes separately.
    static func == (left: Topic, right: Topic) -> Bool {
        left.nameHash == right.nameHash && left.isPattern == right.isPattern
            && left.application == right.application && left.name.count == right.name.count
            && memcmp(left.name, right.name, left.name.count) == 0
    }

    func hash(into hasher: inout Hasher) { hasher.combine(nameHash) }
}

struct Audience: Sendable {
    let topic: Topic
    let clients: Set<ClientID>
}

/// The subscribers of all reactors. Each application has its own table, with its own limits, so its
/// subscriptions neither take the place of another's nor slow down another's messages.
struct Subscribers: Sendable {
    private struct Table: Sendable {
        var clients: [Topic: Set<ClientID>] = [:]
        var patterns: [Topic: GlobPattern] = [:]

        mutating func add(_ client: ClientID, to topics: [Topic]) -> Bool {
            let new = Set(topics.filter { clients[$0] == nil })
            guard clients.count + new.count <= Limits.topicsMax,
                patterns.count + new.count(where: \.isPattern) <= Limits.patternsMax
            else { return false }
            for topic in new where topic.isPattern { patterns[topic] = GlobPattern(topic.name) }
            for topic in topics { clients[topic, default: []].insert(client) }
            return true
        }

        mutating func remove(_ client: ClientID, from topic: Topic) {
            clients[topic]?.remove(client)
            guard clients[topic]?.isEmpty == true else { return }
            clients[topic] = nil
            if topic.isPattern { patterns[topic] = nil }
        }
    }

    /// Has no empty table.
    private var tables: [ApplicationID: Table] = [:]

    var isEmpty: Bool { tables.isEmpty }

    subscript(topic: Topic) -> Set<ClientID> { tables[topic.application]?.clients[topic] ?? [] }

    func patternCount(in application: ApplicationID) -> Int {
        tables[application]?.patterns.count ?? 0
    }

    func channels(matching pattern: GlobPattern?, in application: ApplicationID) -> [[UInt8]] {
        tables[application, default: Table()].clients.keys.filter {
            !$0.isPattern && pattern?.matches($0.name[...]) != false
        }.map(\.name)
    }

    /// Adds a client to topics of one application. Returns `false`, and adds none, if the
    /// application would have too many channels or patterns.
    mutating func add(_ client: ClientID, to topics: [Topic]) -> Bool {
        guard let application = topics.first?.application else { return true }
        defer { dropIfEmpty(application) }
        return tables[application, default: Table()].add(client, to: topics)
    }

    mutating func remove(_ client: ClientID, from topic: Topic) {
        tables[topic.application]?.remove(client, from: topic)
        dropIfEmpty(topic.application)
    }

    private mutating func dropIfEmpty(_ application: ApplicationID) {
        if tables[application]?.clients.isEmpty == true { tables[application] = nil }
    }

    func audiences(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> [Audience] {
        guard let table = tables[application] else { return [] }
        let matching = table.patterns.filter { $0.value.matches(channel) }.keys
        return ([Topic(name: Array(channel), isPattern: false, in: application)] + matching)
            .compactMap { topic in
                table.clients[topic].map { Audience(topic: topic, clients: $0) }
            }
    }
}

extension NIOLockedValueBox<Subscribers> {
    /// Adds all of a client's new topics, or none. A few at a time: each turn needs the lock.
    func add(_ client: ClientID, to topics: [Topic]) -> Bool {
        for start in stride(from: 0, to: topics.count, by: Limits.topicsPerStep) {
            let some = Array(topics[start...].prefix(Limits.topicsPerStep))
            if withLockedValue({ $0.add(client, to: some) }) { continue }
            for topic in topics[..<start] { withLockedValue { $0.remove(client, from: topic) } }
            return false
        }
        return true
    }
}

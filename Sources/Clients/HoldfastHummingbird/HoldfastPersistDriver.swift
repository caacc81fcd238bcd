// Implements Hummingbird's key-value store on Holdfast, for data other than sessions. Values are
// stored as JSON. For sessions use `HoldfastSessionMiddleware`: with a plain key-value store, a
// late request can write back a session that has ended.

public import HoldfastClient
import HoldfastWire
public import Hummingbird

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// A key-value store whose values survive node failures.
///
/// `set` and `remove` are retried even if an attempt may have taken effect, so that a leader change
/// does not fail the request. They may thus be applied twice, and overwrite or remove the value of
/// a concurrent writer of the same key. `create` is applied at most once.
public final class HoldfastPersistDriver: PersistDriver {
    private let client: HoldfastClient
    private let store: StoreAccess
    private let prefix: String

    /// Creates a driver. You must run the client yourself.
    ///
    /// - Parameters:
    ///   - client: A client of the cluster.
    ///   - prefix: Prepended to each key, to separate the keys of applications.
    ///   - deadline: How long a call waits for the store, as in the configuration of
    ///     `HoldfastSessionMiddleware`.
    public init(
        client: HoldfastClient,
        prefix: String = "hummingbird:",
        deadline: Duration = .seconds(3)
    ) {
        self.client = client
        store = StoreAccess(client, deadline: deadline)
        self.prefix = prefix
    }

    /// Stores a new value; throws `PersistError.duplicate` if the key exists.
    public func create(
        key: String,
        value: some Codable & Sendable,
        expires: Duration?
    ) async throws {
        let bytes = Array(try JSONEncoder().encode(value))
        let isNew = try await store.perform {
            try await client.setIfAbsent(prefix + key, bytes, expiresAfter: expires, deadline: $0)
        }
        guard isNew else { throw PersistError.duplicate }
    }

    /// Stores a value, replacing an existing one. If `expires` is `nil`, an existing expiry is
    /// kept.
    public func set(key: String, value: some Codable & Sendable, expires: Duration?) async throws {
        let bytes = Array(try JSONEncoder().encode(value))
        if let expires {
            try await store.perform {
                try await client.set(
                    prefix + key,
                    bytes,
                    expiresAfter: expires,
                    repetition: .always,
                    deadline: $0
                )
            }
            return
        }
        // KEEPTTL keeps the expiry of an existing value.
        _ = try await command("SET", key, [bytes, Array("KEEPTTL".utf8)])
    }

    /// Returns the value; `nil` if there is none.
    public func get<Object: Codable & Sendable>(
        key: String,
        as type: Object.Type
    ) async throws -> Object? {
        let bytes = try await store.perform { try await client.get(prefix + key, deadline: $0) }
        guard let bytes else { return nil }
        do {
            return try JSONDecoder().decode(type, from: Data(bytes))
        } catch {
            throw PersistError.invalidConversion
        }
    }

    /// Returns the value and its time to live; `nil` if the key does not exist.
    public func getWithTTL<Object: Codable & Sendable>(
        key: String,
        as type: Object.Type
    ) async throws -> (object: Object, ttl: Duration?)? {
        guard let object = try await get(key: key, as: type) else { return nil }
        let reply = try await command("PTTL", key)
        // PTTL returns -2 if the key does not exist, and -1 if it has no expiry.
        guard case .integer(let milliseconds) = reply, milliseconds != -2 else { return nil }
        return (object, milliseconds < 0 ? nil : .milliseconds(milliseconds))
    }

    /// Removes a value.
    public func remove(key: String) async throws {
        _ = try await store.perform {
            try await client.delete(prefix + key, repetition: .always, deadline: $0)
        }
    }

    // MARK: Helpers

    /// Sends a command for one key, and retries even if the outcome of an attempt is unknown.
    private func command(
        _ command: String,
        _ key: String,
        _ arguments: [[UInt8]] = []
    ) async throws -> RESPValue {
        let keyBytes = Array((prefix + key).utf8)
        return try await store.perform {
            try await client.command(
                [Array(command.utf8), keyBytes] + arguments,
                slot: HashSlot.of(keyBytes),
                effect: .idempotent,
                deadline: $0
            )
        }
    }
}

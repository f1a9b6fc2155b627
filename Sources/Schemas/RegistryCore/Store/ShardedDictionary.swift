/// A dictionary that consists of many small dictionaries, so that changing a copy duplicates only a small part of its
/// storage. Worker threads read copies of the store while the event loop applies records.
struct ShardedDictionary<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private var shards = [[Key: Value]](repeating: [:], count: 256)

    var entries: FlattenSequence<[[Key: Value]]> { shards.joined() }

    var count: Int { shards.reduce(0) { $0 + $1.count } }

    subscript(key: Key) -> Value? {
        get { shards[Self.shardIndex(of: key)][key] }
        _modify { yield &shards[Self.shardIndex(of: key)][key] }
    }

    subscript(key: Key, default defaultValue: @autoclosure () -> Value) -> Value {
        get { self[key] ?? defaultValue() }
        _modify { yield &shards[Self.shardIndex(of: key)][key, default: defaultValue()] }
    }

    private static func shardIndex(of key: Key) -> Int { key.hashValue & 255 }
}

extension ShardedDictionary where Value: Collection {
    mutating func removeIfEmpty(_ key: Key) {
        if self[key]?.isEmpty == true { self[key] = nil }
    }
}

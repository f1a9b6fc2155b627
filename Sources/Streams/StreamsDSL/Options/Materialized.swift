public import Serialization

/// The settings of the store of a table or an aggregation. A string literal sets only the name.
///
///     words.count(as: "counts")
///     words.count(as: Materialized("counts", storeType: .inMemory, isCached: false))
///
/// A named store can be queried, and its changelog keeps its name when the topology changes.
public struct Materialized<Key, Value>: Sendable, ExpressibleByStringInterpolation {
    public var name: String?
    /// A serde that is nil is inherited from the operator's input, or else is the default of its type.
    public var keySerde: Serde<Key>?
    public var valueSerde: Serde<Value>?
    /// Nil selects ``StreamsBuilderOptions/storeType``.
    public var storeType: StoreType?
    /// True to combine the updates of a key until the next commit. Downstream operators then see only the last one.
    public var isCached: Bool
    public var changelog: Changelog
    /// The time for which windows or sessions can be queried. Nil selects the minimum that the operator needs.
    public var retention: Duration?
    /// The history retention of a versioned table (KIP-889), or nil for a table that has only the latest values.
    public var history: Duration?

    public init(
        _ name: String? = nil, key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        storeType: StoreType? = nil, isCached: Bool = true, changelog: Changelog = .enabled(),
        retention: Duration? = nil, history: Duration? = nil
    ) {
        self.name = name
        keySerde = key
        valueSerde = value
        self.storeType = storeType
        self.isCached = isCached
        self.changelog = changelog
        self.retention = retention
        self.history = history
    }

    public init(stringLiteral name: String) { self.init(name, key: nil) }

    /// Returns the settings of a versioned table, which joins read as of the time of each record (KIP-914).
    public static func versioned(
        _ name: String, history: Duration, key: Serde<Key>? = nil, value: Serde<Value>? = nil
    ) -> Self {
        Self(name, key: key, value: value, history: history)
    }
}

/// The changelog of a store.
public enum Changelog: Hashable, Sendable {
    /// `topicConfigs` override the default settings of the topic.
    case enabled(topicConfigs: [String: String] = [:])
    /// The contents of the store are lost when its task moves to another instance.
    case disabled
}

/// The names, serdes and stores of a stream-stream join (KIP-479).
public struct StreamJoined<Key, Left, Right>: Sendable {
    /// The prefix of the names of the processors and the repartition topics.
    public var name: String?
    /// The prefix of the names of the stores and their changelogs.
    public var storeName: String?
    /// A serde that is nil is inherited from the streams, or else is the default of its type.
    public var keySerde: Serde<Key>?
    public var leftSerde: Serde<Left>?
    public var rightSerde: Serde<Right>?
    /// Nil selects ``StreamsBuilderOptions/storeType``.
    public var storeType: StoreType?
    public var changelog: Changelog

    public init(
        name: String? = nil, storeName: String? = nil, key: Serde<Key>? = nil,
        left: Serde<Left>? = nil, right: Serde<Right>? = nil, storeType: StoreType? = nil,
        changelog: Changelog = .enabled()
    ) {
        self.name = name
        self.storeName = storeName
        keySerde = key
        leftSerde = left
        rightSerde = right
        self.storeType = storeType
        self.changelog = changelog
    }
}

/// The name and the partitioners of a foreign-key join (KIP-775).
public struct TableJoined<Key, ForeignKey>: Sendable {
    /// The prefix of the names of the processors, the internal topics and the subscription store.
    public var name: String?
    /// The partition of a key in the left table. Set it only if that table is not partitioned by the default hash.
    public var partitioner: (@Sendable (Key, _ partitionCount: Int32) throws -> Int32)?
    /// The partition of a key in the right table, under the same condition.
    public var foreignPartitioner:
        (@Sendable (ForeignKey, _ partitionCount: Int32) throws -> Int32)?

    public init(
        name: String? = nil, partitioner: (@Sendable (Key, Int32) throws -> Int32)? = nil,
        foreignPartitioner: (@Sendable (ForeignKey, Int32) throws -> Int32)? = nil
    ) {
        self.name = name
        self.partitioner = partitioner
        self.foreignPartitioner = foreignPartitioner
    }
}

public import Serialization

/// The settings of the store of a table or an aggregation. A string literal sets only the name.
///
///     words.count(as: "counts")
///     words.count(as: Materialized("counts", storeType: .inMemory, isCached: false))
///
/// A named store can be queried, and its changelog keeps its name when the topology changes.
public struct Materialized<Key, Value>: Sendable, ExpressibleByStringInterpolation {
    /// The name of the store, or nil for a generated name.
    public var name: String?
    /// The serde of the store's keys. If nil, the store uses the input's serde, or else the key type's default serde.
    public var keySerde: Serde<Key>?
    /// The serde of the store's values. If nil, the store uses the input's serde, or else the type's default serde.
    public var valueSerde: Serde<Value>?
    /// The type of the store. If nil, the operator uses ``StreamsBuilderOptions/storeType``.
    public var storeType: StoreType?
    /// True if a record cache combines the updates of a key until the next commit. Downstream operators then receive
    /// only the last update.
    public var isCached: Bool
    /// The settings of the store's changelog topic.
    public var changelog: Changelog
    /// The time for which the store keeps windows or sessions. If nil, the store uses the minimum for the operator.
    public var retention: Duration?
    /// The history retention of a versioned table (KIP-889), or nil for a table that has only the latest values.
    public var history: Duration?

    /// Creates the settings of a store. Each parameter sets the property of the same name.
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

    /// Creates the default settings for a store with this name.
    public init(stringLiteral name: String) { self.init(name, key: nil) }

    /// Returns the settings of a versioned table. A join reads the row that was valid at each record's time (KIP-914).
    public static func versioned(
        _ name: String, history: Duration, key: Serde<Key>? = nil, value: Serde<Value>? = nil
    ) -> Self {
        Self(name, key: key, value: value, history: history)
    }
}

/// The setting that determines whether a store writes a changelog topic.
public enum Changelog: Hashable, Sendable {
    /// The store has a changelog. `topicConfigs` override the default settings of the topic.
    case enabled(topicConfigs: [String: String] = [:])
    /// The store has no changelog, so its contents are lost when its task moves to another instance.
    case disabled
}

/// The names, serdes and stores of a stream-stream join (KIP-479).
public struct StreamJoined<Key, Left, Right>: Sendable {
    /// The prefix of the names of the processors and the repartition topics.
    public var name: String?
    /// The prefix of the names of the stores and their changelogs.
    public var storeName: String?
    /// The serde of the keys. If nil, the join uses the streams' key serde, or else the key type's default serde.
    public var keySerde: Serde<Key>?
    /// The serde of the left stream's values. If nil, the join uses the left stream's own serde.
    public var leftSerde: Serde<Left>?
    /// The serde of the right stream's values. If nil, the join uses the right stream's own serde.
    public var rightSerde: Serde<Right>?
    /// The type of the join's stores. If nil, the join uses ``StreamsBuilderOptions/storeType``.
    public var storeType: StoreType?
    /// The settings of the changelog topics of the join's stores.
    public var changelog: Changelog

    /// Creates the settings of a stream-stream join. `key`, `left` and `right` are the serdes.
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
    /// The partitioner of the left table. Set this property only if the table does not use the default partitioner.
    public var partitioner: (@Sendable (Key, _ partitionCount: Int32) throws -> Int32)?
    /// The partitioner of the right table. Set this property only if the table does not use the default partitioner.
    public var foreignPartitioner:
        (@Sendable (ForeignKey, _ partitionCount: Int32) throws -> Int32)?

    /// Creates the settings of a foreign-key join.
    public init(
        name: String? = nil, partitioner: (@Sendable (Key, Int32) throws -> Int32)? = nil,
        foreignPartitioner: (@Sendable (ForeignKey, Int32) throws -> Int32)? = nil
    ) {
        self.name = name
        self.partitioner = partitioner
        self.foreignPartitioner = foreignPartitioner
    }
}

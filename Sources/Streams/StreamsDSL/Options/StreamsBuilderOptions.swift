public import StreamsCore

/// The settings that affect the structure of a topology (Kafka's `TopologyConfig`).
public struct StreamsBuilderOptions: Sendable {
    /// The default store type of DSL operators (`dsl.store.suppliers.class`, KIP-954).
    public var storeType: StoreType
    /// True if the persistent stores of tables and aggregations keep headers (`dsl.store.format=HEADERS`, KIP-1285).
    public var storesHeaders: Bool
    /// The enabled optimizations (`topology.optimization`). Optimizations change the set of internal topics.
    public var optimizations: TopologyOptimizations
    /// The decorator of every processor and every store (`processor.wrapper.class`, KIP-1112).
    public var processorWrapper: (any ProcessorWrapper)?
    /// True if ``StreamsBuilder/build()`` rejects stores and repartition topics that have generated names
    /// (`ensure.explicit.internal.resource.naming`, KIP-1111). Generated names change when an operator is added.
    public var requiresExplicitNames: Bool

    /// Creates builder options. The defaults are the same as in Kafka Streams.
    public init(
        storeType: StoreType = .persistent, storesHeaders: Bool = false,
        optimizations: TopologyOptimizations = [], processorWrapper: (any ProcessorWrapper)? = nil,
        requiresExplicitNames: Bool = false
    ) {
        self.storeType = storeType
        self.storesHeaders = storesHeaders
        self.optimizations = optimizations
        self.processorWrapper = processorWrapper
        self.requiresExplicitNames = requiresExplicitNames
    }
}

/// The place where a store keeps its entries.
public enum StoreType: Hashable, Sendable {
    /// The store keeps its entries in RocksDB, in the state directory.
    case persistent
    /// The store keeps its entries in memory, and is restored from its changelog at every start.
    case inMemory
    /// The store keeps its entries in the backend that the supplier returns. The supplier's base backend is RocksDB.
    case custom(StoreSupplier)
}

/// A set of topology optimizations (KIP-295, KIP-862).
public struct TopologyOptimizations: OptionSet, Sendable {
    /// The bit mask of the enabled optimizations.
    public let rawValue: UInt8

    /// Creates a set of optimizations from a bit mask.
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Restores a source table from its input topic instead of a changelog (`reuse.ktable.source.topics`).
    public static let reuseSourceTopics = Self(rawValue: 1)
    /// Uses one repartition topic for all operators that follow one key change (`merge.repartition.topics`).
    public static let mergeRepartitionTopics = Self(rawValue: 2)
    /// Uses one store when a stream is joined with itself (`single.store.self.join`).
    public static let singleStoreSelfJoin = Self(rawValue: 4)
    /// All optimizations (`topology.optimization=all`).
    public static let all: Self = [
        .reuseSourceTopics, .mergeRepartitionTopics, .singleStoreSelfJoin,
    ]
}

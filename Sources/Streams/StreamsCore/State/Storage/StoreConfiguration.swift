internal import Model

/// The settings of a store that do not depend on its key and value types.
package struct StoreConfiguration: Hashable, Sendable {
    /// The kind of a store. All times are in milliseconds.
    package enum Kind: Hashable, Sendable {
        case keyValue
        case window(size: Int64, retention: Int64, retainsDuplicates: Bool)
        case session(retention: Int64)
        case versioned(historyRetention: Int64)

        package var name: String {
            switch self {
            case .keyValue: "key-value"
            case .window(_, _, let retainsDuplicates):
                retainsDuplicates ? "duplicate-window" : "window"
            case .session: "session"
            case .versioned: "versioned"
            }
        }

        /// The retention period, or nil for a store that keeps its entries until they are deleted.
        package var retention: Int64? {
            switch self {
            case .keyValue: nil
            case .window(_, let retention, _), .session(let retention), .versioned(let retention):
                retention
            }
        }
    }

    package var name: String
    package var kind: Kind
    package var isPersistent = true
    package var isLogged = true
    package var isCached = false
    package var storesHeaders = false
    /// The user's settings for the changelog topic.
    package var topicConfigs: [String: String] = [:]
    /// The suppliers of the store's backend. Each supplier receives the backend of the previous supplier as its base.
    package var suppliers: [StoreSupplier] = []

    /// True if the store can have files in its task's directory.
    package var usesDirectory: Bool { isPersistent || !suppliers.isEmpty }

    /// True if writes go through the record cache. As in Kafka, stores that keep versions or duplicates have no cache.
    var usesCache: Bool {
        switch kind {
        case .keyValue, .session: isCached
        case .window(_, _, let retainsDuplicates): isCached && !retainsDuplicates
        case .versioned: false
        }
    }

    /// True if a `RecentWindowCache` serves the range queries for one key. An in-memory store needs no such cache.
    var cachesRecentWindows: Bool {
        if case .window(_, _, retainsDuplicates: true) = kind { isPersistent } else { false }
    }

    /// Kafka's default settings for the changelog topic, overridden by `topicConfigs`.
    package var changelogConfigs: [String: String] {
        let day: Int64 = 86_400_000
        var configs = ["message.timestamp.type": "CreateTime", "cleanup.policy": "compact"]
        switch kind {
        case .keyValue: break
        case .window(_, let retention, _), .session(let retention):
            configs["cleanup.policy"] = "compact,delete"
            configs["retention.ms"] = String(retention.saturatingAdd(day))
        case .versioned(let history):
            configs["min.compaction.lag.ms"] = String(history.saturatingAdd(day))
        }
        return configs.merging(topicConfigs) { $1 }
    }
}

/// A store's configuration and its topics in one application.
package struct StoreDescriptor: Hashable, Sendable {
    package var configuration: StoreConfiguration
    /// The topic from which the store is restored, or nil if the store has no changelog.
    package var changelogTopic: String?
    /// True if `changelogTopic` is an input topic, to which the store must not write.
    package var usesSourceTopic: Bool
    /// The topic name in the `SerializationContext` of the store's serdes.
    package var serdeTopic: String

    package init(
        _ configuration: StoreConfiguration, applicationID: String, sourceTopic: String? = nil
    ) {
        self.configuration = configuration
        serdeTopic = sourceTopic ?? "\(applicationID)-\(configuration.name)-changelog"
        changelogTopic = configuration.isLogged || sourceTopic != nil ? serdeTopic : nil
        usesSourceTopic = sourceTopic != nil
    }
}

/// The changelog offsets and counters of a store, which are committed atomically with its entries.
struct StoreMetadata: Equatable {
    /// The largest window start, session end or version timestamp that was written to the store.
    var observedTime: Int64 = -1
    /// The last sequence number that the store assigned. Only window stores that retain duplicates use this number.
    var sequence: Int32 = 0
    /// For each changelog partition, the offset of the first record that the store does not contain.
    var offsets: [Int32: Int64] = [:]
    /// The ID of the topic to which `offsets` refer, or zero if it is not known yet.
    var topicID = UUID.zero

    private static var version: Int32 { 2 }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(int32: Self.version)
        bytes.append(int64: observedTime)
        bytes.append(int32: sequence)
        bytes.append(int64: Int64(bitPattern: topicID.high))
        bytes.append(int64: Int64(bitPattern: topicID.low))
        for (partition, offset) in offsets.sorted(by: { $0.key < $1.key }) {
            bytes.append(int32: partition)
            bytes.append(int64: offset)
        }
        return bytes
    }

    /// Decodes the store's metadata. Returns nil if `bytes` is malformed.
    static func decode(_ bytes: [UInt8]) -> StoreMetadata? {
        var reader = BigEndianReader(bytes)
        guard reader.int32() == version, let time = reader.int64(), let sequence = reader.int32(),
            let high = reader.int64(), let low = reader.int64()
        else { return nil }
        var metadata = StoreMetadata(observedTime: time, sequence: sequence)
        metadata.topicID = UUID(high: UInt64(bitPattern: high), low: UInt64(bitPattern: low))
        while reader.remaining > 0 {
            guard let partition = reader.int32(), let offset = reader.int64(), offset >= 0 else {
                return nil
            }
            metadata.offsets[partition] = offset
        }
        return metadata
    }
}

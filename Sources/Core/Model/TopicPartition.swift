/// A partition, identified by topic name and partition number.
public struct TopicPartition: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let topic: Identifier
    public let partition: Int32

    @inlinable
    public init(_ topic: Identifier, _ partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    /// The topic and partition as Kafka writes them in messages and directory names, such as `orders-3`.
    public var description: String { "\(topic)-\(partition)" }

    public static func < (a: Self, b: Self) -> Bool {
        (a.topic, a.partition) < (b.topic, b.partition)
    }

    /// The metadata log's only partition.
    public static let metadata = TopicPartition("__cluster_metadata", 0)
}

extension Identifier {
    /// The name of the topic that stores the metadata of all remote segments (KIP-405).
    package static let remoteLogMetadataTopic: Identifier = "__remote_log_metadata"
    package static let groupOffsetsTopic: Identifier = "__consumer_offsets"
    package static let transactionStateTopic: Identifier = "__transaction_state"
    package static let shareGroupStateTopic: Identifier = "__share_group_state"
    /// The internal topics in which the coordinators store their state.
    package static let coordinatorTopicNames: [Identifier] = [
        .groupOffsetsTopic, .transactionStateTopic, .shareGroupStateTopic,
    ]

    /// Whether this name is that of an internal topic in which brokers look up state by the hash of its key modulo the
    /// partition count. With another count, the brokers would no longer find the stored state.
    package var hasFixedPartitionCount: Bool {
        Self.coordinatorTopicNames.contains(self) || self == .remoteLogMetadataTopic
    }
}

/// A partition, identified by topic id and partition number. The broker uses it as the key of its tables.
public struct PartitionKey: Hashable, Sendable, CustomStringConvertible {
    public let topicID: TopicID
    public let partition: Int32

    @inlinable
    public init(_ topicID: TopicID, _ partition: Int32) {
        self.topicID = topicID
        self.partition = partition
    }

    public var description: String { "\(topicID)-\(partition)" }
}

/// The identity of a quorum voter or observer. A node with a wiped directory is a different replica (KIP-853).
public struct ReplicaKey: Hashable, Sendable, CustomStringConvertible {
    public let id: BrokerID
    /// The id of the replica's log directory, or `.zero` if it is unknown, as for static voters.
    public let directoryID: DirectoryID

    @inlinable
    public init(_ id: BrokerID, _ directoryID: DirectoryID = .zero) {
        self.id = id
        self.directoryID = directoryID
    }

    public var description: String { "\(id.rawValue)@\(directoryID)" }
}

/// An offset with its leader epoch. It identifies snapshots, points of divergence and the ends of epochs.
public struct OffsetAndEpoch: Hashable, Comparable, Sendable {
    public let offset: Offset
    public let epoch: LeaderEpoch

    @inlinable
    public init(offset: Offset, epoch: LeaderEpoch) {
        self.offset = offset
        self.epoch = epoch
    }

    /// Compares by epoch and then by offset, which is how Raft decides which log is more up to date (§5.4.1).
    @inlinable
    public static func < (a: Self, b: Self) -> Bool {
        (a.epoch, a.offset) < (b.epoch, b.offset)
    }
}

/// The advertised address of a listener.
public struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    /// The listener name in uppercase.
    public let listener: String
    public let host: String
    public let port: UInt16
    public let securityProtocol: SecurityProtocol

    public init(
        listener: String, host: String, port: UInt16,
        securityProtocol: SecurityProtocol = .plaintext
    ) {
        self.listener = listener
        self.host = host
        self.port = port
        self.securityProtocol = securityProtocol
    }

    public var description: String { "\(listener)://\(host):\(port)" }
}

/// The security protocol of a listener. The raw value is its wire code.
public enum SecurityProtocol: Int16, Sendable, CaseIterable {
    case plaintext = 0
    case ssl = 1
    case saslPlaintext = 2
    case saslSSL = 3

    /// True if connections use TLS.
    public var isEncrypted: Bool { self == .ssl || self == .saslSSL }

    /// True if clients authenticate with SASL.
    public var usesSASL: Bool { self == .saslPlaintext || self == .saslSSL }

    /// The name used in configuration files.
    public var name: String {
        switch self {
        case .plaintext: "PLAINTEXT"
        case .ssl: "SSL"
        case .saslPlaintext: "SASL_PLAINTEXT"
        case .saslSSL: "SASL_SSL"
        }
    }
}

internal import ClientRuntime
internal import Model
public import Serialization

/// A topic's name together with the serdes of its keys and values.
///
/// ```swift
/// let orders = KafkaTopic("orders", key: .string, value: Serde<Order>.json())
/// let greetings = KafkaTopic<String, String>("greetings")
/// ```
public struct KafkaTopic<Key: Sendable, Value: Sendable>: Sendable {
    /// The name of the topic.
    public var name: String
    /// The serde of the topic's keys.
    public var keySerde: Serde<Key>
    /// The serde of the topic's values.
    public var valueSerde: Serde<Value>

    /// Creates a topic with the given serdes.
    public init(_ name: String, key: Serde<Key>, value: Serde<Value>) {
        self.name = name
        keySerde = key
        valueSerde = value
    }

    /// Creates a topic with the default serdes of its types.
    public init(_ name: String) where Key: DefaultSerdeProviding, Value: DefaultSerdeProviding {
        self.init(name, key: Key.serde, value: Value.serde)
    }
}

/// One partition of a topic.
public struct TopicPartition: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The name of the topic.
    public var topic: String
    /// The partition's number, starting at 0.
    public var partition: Int32

    /// Creates the identifier of a partition.
    public init(topic: String, partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    /// The topic and the number, as in `orders-0`.
    public var description: String { "\(topic)-\(partition)" }

    /// Orders partitions by topic name and then by number.
    public static func < (a: Self, b: Self) -> Bool {
        (a.topic, a.partition) < (b.topic, b.partition)
    }

    init(_ partition: Model.TopicPartition) {
        self.init(topic: partition.topic.text, partition: partition.partition)
    }

    func validated() throws(KafkaError) -> Model.TopicPartition {
        guard partition >= 0 else {
            throw KafkaError(.invalidArgument, "The partition number \(partition) is negative.")
        }
        return Model.TopicPartition(try Identifier(topic: topic), partition)
    }
}

extension Identifier {
    /// Checks the length of a topic name, so that requests can be encoded. The broker checks its characters.
    init(topic: String) throws(KafkaError) {
        guard (1...249).contains(topic.utf8.count) else {
            throw KafkaError(
                .invalidArgument,
                "The topic name has \(topic.utf8.count) bytes. It must have from 1 to 249.")
        }
        self.init(topic)
    }
}

extension [TopicPartition: Int64] {
    init(_ offsets: [Model.TopicPartition: CommittedOffset]) {
        self = offsets.reduce(into: [:]) { $0[TopicPartition($1.key)] = $1.value.offset.rawValue }
    }

    func validated() throws(KafkaError) -> [Model.TopicPartition: CommittedOffset] {
        var offsets: [Model.TopicPartition: CommittedOffset] = [:]
        for (partition, offset) in self {
            guard offset >= 0 else {
                throw KafkaError(
                    .invalidArgument, "The offset \(offset) of \(partition) is negative.")
            }
            offsets[try partition.validated()] = CommittedOffset(Offset(offset))
        }
        return offsets
    }
}

public import Serialization
public import StreamsCore

/// A typed writer for an input topic of a ``TopologyTestDriver``.
public final class TestInputTopic<Key, Value> {
    private let driver: TopologyTestDriver
    private let topic: String
    private let serdes: (key: Serde<Key>, value: Serde<Value>)
    private var time: Int64
    private let step: Int64

    init(
        _ driver: TopologyTestDriver, _ topic: String, _ serdes: (Serde<Key>, Serde<Value>),
        time: Int64, step: Int64
    ) {
        self.driver = driver
        self.topic = topic
        self.serdes = serdes
        self.time = time
        self.step = step
    }

    /// Processes a record. `timestamp` is in milliseconds since the Unix epoch, and defaults to this writer's current
    /// time.
    /// - Throws: `StreamsError`, `TopologyError` if no source reads the topic, or the error of a serde.
    public func pipe(
        key: Key? = nil, value: Value?, timestamp: Int64? = nil, headers: [RecordHeader] = []
    ) throws {
        let record = try StreamRecord(
            key: key, value: value, timestamp: timestamp ?? time, headers: headers
        )
        .serialized(for: topic, keySerde: serdes.key, valueSerde: serdes.value)
        if timestamp == nil { time = time.saturatingAdd(step) }
        try driver.pipe(record, to: topic)
    }

    /// Processes records in order.
    /// - Throws: `StreamsError`, `TopologyError` if no source reads the topic, or the error of a serde.
    public func pipe(_ records: [StreamRecord<Key, Value>]) throws {
        for record in records {
            try pipe(
                key: record.key, value: record.value, timestamp: record.timestamp,
                headers: record.headers)
        }
    }
}

/// A typed reader for a topic that the topology of a ``TopologyTestDriver`` writes to. Reading removes the records.
public struct TestOutputTopic<Key, Value> {
    let driver: TopologyTestDriver
    let topic: String
    let keySerde: Serde<Key>
    let valueSerde: Serde<Value>

    /// True if the topic has no unread records.
    public var isEmpty: Bool { driver.unreadRecordCount(in: topic) == 0 }

    /// Returns the next record, or nil if the topic has no unread records.
    /// - Throws: The error of a serde.
    public func readRecord() throws -> StreamRecord<Key, Value>? { try readRecords(limit: 1).first }

    /// Returns up to `limit` records, in the order in which they were written.
    /// - Throws: The error of a serde.
    public func readRecords(limit: Int = .max) throws -> [StreamRecord<Key, Value>] {
        try driver.readRawRecords(from: topic, limit: limit).map {
            try $0.deserialized(from: topic, keySerde: keySerde, valueSerde: valueSerde)
        }
    }

    /// Reads all unread records of the topic, and returns their values.
    /// - Throws: The error of a serde.
    public func readValues() throws -> [Value?] { try readRecords().map(\.value) }

    /// Returns the last value of each key, without the keys whose last record is a tombstone. Records without a key
    /// are ignored.
    /// - Throws: The error of a serde.
    public func readTable() throws -> [Key: Value] where Key: Hashable {
        try readRecords().reduce(into: [:]) { table, record in
            if let key = record.key { table[key] = record.value }
        }
    }
}

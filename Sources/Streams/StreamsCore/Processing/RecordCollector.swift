public import Serialization

/// A record that was fetched from an input topic.
@usableFromInline
package struct InputRecord: Hashable, Sendable {
    package var offset: Int64
    package var timestamp: Int64
    package var key: [UInt8]?
    package var value: [UInt8]?
    // `@usableFromInline` keeps the import public, which the compiler needs to specialize generics (decision 0112).
    @usableFromInline package var headers: [RecordHeader]

    package init(
        offset: Int64, timestamp: Int64, key: [UInt8]?, value: [UInt8]?,
        headers: [RecordHeader] = []
    ) {
        self.offset = offset
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headers = headers
    }
}

/// A record that a task produces.
package struct OutputRecord {
    package enum Purpose: Sendable {
        case sink, changelog, deadLetter
    }

    package enum Partitioning {
        /// Uses the producer's default partitioner: the murmur2 hash of the key, or any partition for a null key.
        case byKey
        /// Chooses the partition by the murmur2 hash of these bytes instead of the key.
        case hash([UInt8])
        case partition(Int32)
        /// A function from the topic's partition count to the partitions that receive the record. The returned
        /// partitions exist, and the list can be empty. A nil result selects `byKey`.
        case custom((_ partitionCount: Int32) throws -> [Int32]?)
    }

    package var topic: String
    package var partitioning: Partitioning
    package var key: [UInt8]?
    package var value: [UInt8]?
    package var timestamp: Int64
    package var headers: [RecordHeader]
    package var origin: OutputOrigin
}

/// The processor and input record that caused an output record. The runtime uses them to report a failed delivery.
package struct OutputOrigin: Sendable {
    package var purpose: OutputRecord.Purpose
    /// The name of the sink, or nil for a changelog or dead-letter record.
    package var processor: String?
    package var input: InputPosition?
}

/// The destination of the records that a task produces. The collector must keep the order of the records within each
/// partition.
package protocol RecordCollector: AnyObject {
    /// Accepts a record. This method can wait until the brokers have acknowledged earlier records. An error stops the
    /// task.
    func send(_ record: consuming OutputRecord) throws
}

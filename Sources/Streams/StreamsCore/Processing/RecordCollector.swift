public import Serialization

/// A record that was fetched from an input topic.
@usableFromInline
package struct InputRecord: Hashable, Sendable {
    package var offset: Int64
    package var timestamp: Int64
    package var key: [UInt8]?
    package var value: [UInt8]?
    // The attribute permits the public import, which specialization needs (decision 0112).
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
        /// The producer's default: murmur2 of the key, or any partition for a null key.
        case byKey
        /// The murmur2 hash of these bytes, instead of the key.
        case hash([UInt8])
        case partition(Int32)
        /// A function from the topic's partition count to the partitions that receive the record. Its result is in
        /// range and can be empty. Nil means `byKey`.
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

/// The source of an output record. The runtime keeps it until the record is acknowledged, to report a failure.
package struct OutputOrigin: Sendable {
    package var purpose: OutputRecord.Purpose
    /// The sink, or nil for a changelog or dead-letter record.
    package var processor: String?
    package var input: InputPosition?
}

/// The destination of the records that a task produces. It must keep their order within each partition.
package protocol RecordCollector: AnyObject {
    /// Accepts a record without blocking. An error stops the task.
    func send(_ record: consuming OutputRecord) throws
}

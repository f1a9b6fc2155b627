public import Serialization

/// A record that was fetched from an input topic.
@usableFromInline
package struct InputRecord: Hashable, Sendable {
    package var offset: Int64
    package var timestamp: Int64
    package var key: [UInt8]?
    package var value: [UInt8]?
    // This file needs a `public import` for `RecordHeader`. With a `package import`, the compiler would not specialize
    // this module's generic code (docs/design/streams.md). This property is `@usableFromInline` because the compiler
    // would otherwise warn that the import is needlessly public.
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
///
/// Each sink and each changelog reuses one instance and its buffers for all its records. A collector may keep a record,
/// and the task then continues with a new instance.
package final class OutputRecord {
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

    package let topic: String
    package var partitioning: Partitioning
    package var key: [UInt8]?
    package var value: [UInt8]?
    package var timestamp: Int64
    package var headers: [RecordHeader]
    package var origin: OutputOrigin
    /// A number with which the collector identifies `topic`. The collector sets the number when it first receives this
    /// instance, so that it does not look up the topic's name for each record.
    package var topicHandle: Int?
    /// The index at which the collector found the origin of the previous record in its own table. The next record
    /// usually differs only in its input offset.
    package var sourceHint = 0

    package init(
        topic: String, partitioning: Partitioning = .byKey, key: [UInt8]? = nil,
        value: [UInt8]? = nil, timestamp: Int64 = 0, headers: [RecordHeader] = [],
        origin: OutputOrigin
    ) {
        self.topic = topic
        self.partitioning = partitioning
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
        self.origin = origin
    }

    /// Returns `record` for reuse, after replacing it with a new instance if a collector has kept it.
    static func reuse(_ record: inout OutputRecord) -> OutputRecord {
        if !isKnownUniquelyReferenced(&record) {
            let handle = record.topicHandle
            record = OutputRecord(
                topic: record.topic, partitioning: record.partitioning, origin: record.origin)
            record.topicHandle = handle
        }
        return record
    }

    func setHeaders(_ new: [RecordHeader]) {
        // Most records have no headers, and the comparison is cheaper than a retain and a release.
        if !new.isEmpty || !headers.isEmpty { headers = new }
    }
}

/// The processor and input record that caused an output record. The runtime uses them to report a failed delivery.
package struct OutputOrigin: Sendable {
    package var purpose: OutputRecord.Purpose
    /// The name of the sink, or the names of the processors that use a changelog's store. A dead letter has no name.
    package var processor: String?
    package var input: InputPosition?

    package init(
        purpose: OutputRecord.Purpose, processor: String? = nil, input: InputPosition? = nil
    ) {
        self.purpose = purpose
        self.processor = processor
        self.input = input
    }
}

/// The destination of the records that a task produces. The collector must keep the order of the records within each
/// partition.
package protocol RecordCollector: AnyObject {
    /// Accepts a record. This method can wait until the brokers have acknowledged earlier records. An error stops the
    /// task.
    func send(_ record: OutputRecord) throws
}

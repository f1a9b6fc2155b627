public import Serialization

/// The position, timestamp and headers of the record that a task is processing (Kafka's `ProcessorRecordContext`).
@usableFromInline
package struct RecordContext: Sendable {
    /// The input topic, or nil during a punctuation.
    package var topic: String?
    package var partition: Int32
    package var offset: Int64
    package var timestamp: Int64
    // This `@usableFromInline` property has a type from the module `Serialization`, so the file needs a `public import`
    // of that module. Do not change it to a `package import`: the Swift compiler could then no longer specialize this
    // module's generic code (docs/design/streams.md).
    @usableFromInline package var headers: [RecordHeader]

    package init(
        topic: String? = nil, partition: Int32 = -1, offset: Int64 = -1, timestamp: Int64,
        headers: [RecordHeader] = []
    ) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
        self.timestamp = timestamp
        self.headers = headers
    }

    /// Copies the current record's context. The topic and the headers rarely change, and comparing them is cheaper
    /// than a retain and a release.
    mutating func copy(from context: StoreContext) {
        if topic != context.record.topic { topic = context.record.topic }
        partition = context.record.partition
        offset = context.record.offset
        timestamp = context.record.timestamp
        if !headers.isEmpty || !context.record.headers.isEmpty { headers = context.record.headers }
    }
}

/// A record of a changelog topic, in Kafka's layout for the kind of store.
package struct ChangelogRecord: Hashable, Sendable {
    package var key: [UInt8]
    package var value: [UInt8]?
    package var timestamp: Int64
    package var headers: [RecordHeader]

    package init(key: [UInt8], value: [UInt8]?, timestamp: Int64, headers: [RecordHeader] = []) {
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }
}

/// The destination of the changelog records of an active task.
package protocol ChangelogWriter: AnyObject {
    func write(_ record: ChangelogRecord, to topic: String) throws
}

/// The state that a task shares with its stores.
package final class StoreContext {
    package var record = RecordContext(timestamp: 0)
    /// The destination of changelog records, or nil while the task is restoring or is a standby.
    package var changelog: (any ChangelogWriter)?
    /// The number of writes that were older than the retention period of their store.
    package internal(set) var expiredWrites = 0

    init() {}
}

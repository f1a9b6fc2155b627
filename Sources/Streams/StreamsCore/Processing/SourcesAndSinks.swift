internal import Serialization

/// The deserializer of one input partition, which holds the partition's next record in deserialized form.
///
/// The reader stores closures because the compiler can specialize closures for the application's types. The compiler
/// cannot specialize the protocol conformance of a generic type.
struct SourceReader {
    /// Deserializes `record` and returns its timestamp, or nil if the record is dropped. The task's record context
    /// must describe `record`.
    let load: (_ record: InputRecord, _ partitionTime: Int64) throws(StreamsError) -> Int64?

    /// Forwards the record that `load` deserialized to the child nodes of the source.
    let forward: () throws(StreamsError) -> Void
}

final class TypedSourceReader<Key, Value> {
    private let context: ProcessorContext<Key, Value>
    private let keySerde: Serde<Key>
    private let valueSerde: Serde<Value>
    private let extractor: TimestampExtractor<Key, Value>
    private var keyContext: SerializationContext
    private var valueContext: SerializationContext
    private var head = StreamRecord<Key, Value>(key: nil, value: nil, timestamp: 0)

    init(
        topic: String, context: ProcessorContext<Key, Value>, keySerde: Serde<Key>,
        valueSerde: Serde<Value>,
        extractor: TimestampExtractor<Key, Value>?
    ) {
        self.context = context
        self.keySerde = keySerde
        self.valueSerde = valueSerde
        self.extractor = extractor ?? .policy(context.options.timestampPolicy)
        keyContext = SerializationContext(topic: topic, isKey: true)
        valueContext = SerializationContext(topic: topic, isKey: false)
    }

    var erased: SourceReader { SourceReader(load: deserializeHead, forward: forward) }

    private func deserializeHead(_ record: InputRecord, partitionTime: Int64) throws(StreamsError)
        -> Int64?
    {
        if !record.headers.isEmpty || !head.headers.isEmpty {
            (keyContext.headers, valueContext.headers) = (record.headers, record.headers)
            head.headers = record.headers
        }
        do {
            if let key = record.key {
                head.key = try keySerde.deserialize(key, context: keyContext)
            } else {
                head.key = nil
            }
            if let value = record.value {
                head.value = try valueSerde.deserialize(value, context: valueContext)
            } else {
                head.value = nil
            }
        } catch {
            try context.task.handle(
                context.task.failure(.deserialization, error, in: context.processorName),
                record: FailedRecord(
                    key: record.key, value: record.value, timestamp: record.timestamp,
                    headers: record.headers))
            return nil
        }
        head.timestamp = record.timestamp
        do {
            head.timestamp = try extractTimestamp(record.timestamp, partitionTime: partitionTime)
        } catch {
            throw context.task.failure(.timestamp, error, in: context.processorName)
        }
        if head.timestamp >= 0 { return head.timestamp }
        context.recordDropped("The timestamp \(head.timestamp) is negative.")
        return nil
    }

    private func forward() throws(StreamsError) {
        do {
            try context.forward(head)
        } catch {
            throw context.task.failure(.processing, error, in: context.processorName)
        }
    }

    private func extractTimestamp(_ timestamp: Int64, partitionTime: Int64) throws -> Int64 {
        switch extractor {
        case .custom(let extract): return try extract(head, partitionTime)
        case .policy(.wallClock): return context.wallClockTime
        case .policy(.skipInvalid): return timestamp
        case .policy(.usePartitionTime) where timestamp < 0 && partitionTime >= 0:
            return partitionTime
        case .policy(.failOnInvalid), .policy(.usePartitionTime):
            guard timestamp >= 0 else {
                throw ProcessorError("The timestamp \(timestamp) is negative.")
            }
            return timestamp
        }
    }
}

/// The processor of a sink, which serializes records and passes them to the collector.
struct SinkProcessor<Key, Value> {
    let name: String
    let task: TaskContext
    /// The output topic, unless `topicExtractor` is set.
    let topic: String
    let topicExtractor: ((StreamRecord<Key, Value>, InputPosition?) throws -> String)?
    let keySerde: Serde<Key>
    let valueSerde: Serde<Value>
    let partitioner: StreamPartitioner<Key, Value>?

    func process(_ record: StreamRecord<Key, Value>) throws {
        let position = task.position
        var output = OutputRecord(
            topic: try topicExtractor?(record, position) ?? topic, partitioning: .byKey, key: nil,
            value: nil,
            timestamp: record.timestamp, headers: record.headers,
            origin: OutputOrigin(purpose: .sink, processor: name, input: position))
        do {
            var context = SerializationContext(
                topic: output.topic, isKey: true, headers: record.headers)
            if let key = record.key { output.key = try keySerde.serialize(key, context: context) }
            context.isKey = false
            if let value = record.value {
                output.value = try valueSerde.serialize(value, context: context)
            }
            if let partitioner {
                output.partitioning = try choosePartitioning(
                    record, to: output.topic, by: partitioner)
            }
        } catch {
            return try task.handle(error, as: .production, in: name)
        }
        try task.send(output)
    }

    private func choosePartitioning(
        _ record: StreamRecord<Key, Value>, to topic: String,
        by partitioner: StreamPartitioner<Key, Value>
    ) throws -> OutputRecord.Partitioning {
        switch partitioner {
        case .hashing(let bytes):
            return try record.key.map { .hash(try bytes(topic, $0)) } ?? .byKey
        case .custom(let choose):
            return .custom { [task, name, position = task.position] count in
                guard let partitions = try choose(topic, record.key, record.value, count) else {
                    return nil
                }
                if let invalid = partitions.first(where: { $0 < 0 || $0 >= count }) {
                    throw ProcessorError(
                        "The partitioner of \(name) chose partition \(invalid), but \(topic) has \(count) partitions."
                    )
                }
                if partitions.isEmpty {
                    task.reportDroppedRecord(
                        in: name, at: position,
                        reason: "The sink's partitioner returned an empty list of partitions.")
                }
                return Set(partitions).sorted()
            }
        }
    }
}

internal import Serialization

/// The deserializer of one input partition, which holds the partition's next record in deserialized form.
///
/// The reader stores closures because the compiler can specialize closures for the application's types. The compiler
/// cannot specialize the protocol conformance of a generic type.
struct SourceReader {
    /// Deserializes the record at `index` and returns its timestamp, or nil if the record is dropped.
    let load: (InputBatch, _ index: Int, _ partitionTime: Int64) throws(StreamsError) -> Int64?

    /// Forwards the record that `load` deserialized to the child nodes of the source.
    let forward: () throws(StreamsError) -> Void
}

final class TypedSourceReader<Key, Value> {
    private let context: ProcessorContext<Key, Value>
    private let keySerde: Serde<Key>
    private let valueSerde: Serde<Value>
    private let extractor: TimestampExtractor<Key, Value>
    private let topic: String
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
        self.topic = topic
    }

    var erased: SourceReader { SourceReader(load: deserializeHead, forward: forward) }

    private func deserializeHead(of batch: InputBatch, at index: Int, partitionTime: Int64)
        throws(StreamsError) -> Int64?
    {
        let entry = batch.entries[index]
        context.task.enter(topic: topic, offset: entry.offset, timestamp: entry.timestamp)
        if batch.hasHeaders || !head.headers.isEmpty { head.headers = batch.headers(at: index) }
        do {
            head.key = try keySerde.deserialize(
                entry.key, of: batch.bytes, context: serializationContext(isKey: true))
            head.value = try valueSerde.deserialize(
                entry.value, of: batch.bytes, context: serializationContext(isKey: false))
        } catch {
            let record = batch[index]
            try context.task.handle(
                context.task.failure(.deserialization, error, in: context.processorName),
                record: FailedRecord(
                    key: record.key, value: record.value, timestamp: record.timestamp,
                    headers: record.headers))
            return nil
        }
        head.timestamp = entry.timestamp
        do {
            head.timestamp = try extractTimestamp(entry.timestamp, partitionTime: partitionTime)
        } catch {
            throw context.task.failure(.timestamp, error, in: context.processorName)
        }
        if head.timestamp >= 0 { return head.timestamp }
        context.recordDropped("The timestamp \(head.timestamp) is negative.")
        return nil
    }

    private func serializationContext(isKey: Bool) -> SerializationContext {
        SerializationContext(topic: topic, isKey: isKey, headers: head.headers)
    }

    private func forward() throws(StreamsError) {
        do {
            // Moving the record out of `head` is cheaper than copying it.
            try context.forward(
                exchange(&head, with: StreamRecord(key: nil, value: nil, timestamp: 0)))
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
final class SinkProcessor<Key, Value> {
    private let name: String
    private let task: TaskContext
    private let topicExtractor: ((StreamRecord<Key, Value>, InputPosition?) throws -> String)?
    private let keySerde: Serde<Key>
    private let valueSerde: Serde<Value>
    private let partitioner: StreamPartitioner<Key, Value>?
    /// The last output record, whose topic and buffers the next record reuses.
    private var lastOutput: OutputRecord

    /// Creates a sink that writes to `topic`, unless `topicExtractor` is set.
    init(
        name: String, task: TaskContext, topic: String,
        topicExtractor: ((StreamRecord<Key, Value>, InputPosition?) throws -> String)?,
        keySerde: Serde<Key>, valueSerde: Serde<Value>, partitioner: StreamPartitioner<Key, Value>?
    ) {
        self.name = name
        self.task = task
        self.topicExtractor = topicExtractor
        self.keySerde = keySerde
        self.valueSerde = valueSerde
        self.partitioner = partitioner
        lastOutput = OutputRecord(
            topic: topic, origin: OutputOrigin(purpose: .sink, processor: name))
    }

    func process(_ record: StreamRecord<Key, Value>) throws {
        if let topic = try topicExtractor?(record, task.position), topic != lastOutput.topic {
            lastOutput = OutputRecord(topic: topic, origin: lastOutput.origin)
        }
        let output = OutputRecord.reuse(&lastOutput)
        output.timestamp = record.timestamp
        output.setHeaders(record.headers)
        output.origin.input = task.position
        do {
            try keySerde.serialize(
                record.key, into: &output.key,
                context: .init(topic: output.topic, isKey: true, headers: record.headers))
            try valueSerde.serialize(
                record.value, into: &output.value,
                context: .init(topic: output.topic, isKey: false, headers: record.headers))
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

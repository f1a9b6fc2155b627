internal import Bytes
package import ClientRuntime
internal import Model
internal import Ports
package import Records
internal import Serialization
package import StreamsCore

/// The fetched batches of one input partition that its task has not received yet. The batches stay encoded until the
/// task needs them, so that compressed input does not expand in memory.
final class InputBuffer {
    let partition: TopicPartition
    /// The ID of the topic to which all offsets of this buffer refer, or zero if the brokers report no topic IDs.
    let topicID: TopicID
    let reset: SourceOffsetReset
    /// The offset at which reading starts.
    fileprivate let start: StartPosition
    /// True if the topic was deleted and created again. The buffer then receives no more batches.
    fileprivate(set) var isTopicRecreated = false
    /// The offset after the last batch that the task has received, or nil if it is unknown.
    fileprivate(set) var position: Int64?
    /// The end of the readable records according to the last fetch response.
    fileprivate(set) var endOffset: Int64?
    fileprivate var chunks: [FetchedChunk] = []
    /// The index of the next batch in the first chunk.
    private var nextBatch = 0
    fileprivate var byteCount = 0
    fileprivate var isPaused = false

    /// Creates a buffer that starts at the `committed` offset. Without such an offset, the buffer starts at the
    /// beginning of a recreated topic, and otherwise applies `reset`.
    init(
        _ partition: TopicPartition, topicID: TopicID, committed: Int64?, isAfterRecreation: Bool,
        reset: SourceOffsetReset
    ) {
        self.partition = partition
        self.topicID = topicID
        self.reset = reset
        position = committed
        start =
            committed.map { .offsetInTopic(Offset($0), topicID) }
            ?? .reset(isAfterRecreation ? .earliest : reset.policy)
    }

    var isEmpty: Bool { chunks.isEmpty }

    var lag: Int64? {
        guard let position, let endOffset else { return nil }
        return max(endOffset.saturatingSubtract(position), isEmpty ? 0 : 1)
    }

    /// Removes and decodes whole batches until one of the limits is reached.
    func decode(records limit: Int, bytes byteLimit: Int) throws(ApplicationError) -> [InputBatch] {
        var batches: [InputBatch] = []
        var (count, size) = (0, 0)
        while let chunk = chunks.first, count == 0 || (count < limit && size < byteLimit) {
            if nextBatch < chunk.batches.count {
                let batch = try chunk.decode(chunk.batches[nextBatch])
                if batch.count > 0 { batches.append(batch) }
                (count, size) = (count + batch.count, size + batch.byteCount)
                position = chunk.batches[nextBatch].nextOffset.rawValue
                nextBatch += 1
            }
            guard nextBatch == chunk.batches.count else { continue }
            position = chunk.nextOffset.rawValue
            byteCount -= chunk.size
            nextBatch = 0
            chunks.removeFirst()
        }
        return batches
    }
}

/// The consumer of a thread's input partitions. This class pauses a partition whose buffer is full.
final class InputReader {
    /// The largest buffer of one partition, in bytes.
    private static let partitionBytesMax = 4 << 20

    private let consumer: LoopConsumer
    private let log: ThrottledLog
    private let fetchWait: Duration
    private var buffers: [InputBuffer] = []
    private var buffersByPartition: [TopicPartition: InputBuffer] = [:]
    /// The time until which partitions without lag stay paused. A fetch for only these partitions would wait at the
    /// broker for new records, and would delay the next fetch for a partition whose buffer was full.
    private var idlePartitionsPausedUntil = Instant.zero

    init(
        thread: Int, settings: InstanceSettings, runtime: ClientRuntime, log: ThrottledLog,
        wake: @escaping () -> Void
    ) {
        consumer = LoopConsumer(
            settings.client(.mainConsumer, thread: thread),
            consumer: settings.consumer(.mainConsumer),
            runtime: runtime
        ) { log.write($0) }
        consumer.onRecords = wake
        fetchWait = settings.consumer.maxWait
        self.log = log
    }

    var bufferedBytes: Int { buffers.reduce(0) { $0 + $1.byteCount } }

    /// Replaces the assigned partitions. A new partition starts at the start position of its buffer.
    func assign(_ all: [InputBuffer]) {
        let new = all.filter { !$0.isTopicRecreated }
        consumer.assign(
            new.map {
                ($0.partition, buffersByPartition[$0.partition] === $0 ? .current : $0.start)
            }
        )
        buffers = new
        buffersByPartition = Dictionary(new.map { ($0.partition, $0) }) { first, _ in first }
    }

    /// Moves the fetched batches to their buffers. Returns the partitions whose topic was deleted and created again,
    /// which this reader then no longer fetches.
    func poll() throws -> [TopicPartition] {
        var recreated: [TopicPartition] = []
        do throws(ClientError) {
            for chunk in try consumer.take() {
                guard let buffer = buffersByPartition[chunk.partition] else { continue }
                guard
                    chunk.topicID == buffer.topicID || chunk.topicID == .zero
                        || buffer.topicID == .zero
                else {
                    recreated.append(chunk.partition)
                    continue
                }
                buffer.position = buffer.position ?? chunk.firstOffset.rawValue
                buffer.chunks.append(chunk)
                buffer.byteCount += chunk.size
                buffer.endOffset = consumer.endOffset(of: chunk.partition)?.rawValue
            }
        } catch .offsetOutOfRange(let partition, let offset) {
            try resetPosition(partition, missingOffset: offset)
        } catch .topicRecreated(let partition) {
            recreated.append(partition)
        } catch {
            throw error.threadError(failingTo: "read the input")
        }
        for partition in recreated { buffersByPartition[partition]?.isTopicRecreated = true }
        if !recreated.isEmpty { assign(buffers) }
        return recreated
    }

    /// Continues reading according to the source's reset policy. Throws if that policy is `fail`.
    private func resetPosition(_ partition: TopicPartition, missingOffset offset: Offset)
        throws(ApplicationError)
    {
        guard let buffer = buffersByPartition[partition] else { return }
        let missing = offset == .none ? "committed offset." : "offset \(offset.rawValue) any more."
        let problem = "Topic \(partition.topic), partition \(partition.partition) has no \(missing)"
        guard buffer.reset != .fail else { throw ApplicationError(invalidOffset: problem) }
        log.write(
            .warning, .inputOffsetReset, about: LogFields(partition),
            "\(problem) Reading continues at the \(buffer.reset) offset.")
        consumer.seek(partition, to: .reset(buffer.reset.policy))
    }

    /// Updates the positions and end offsets of the partitions whose fetch responses had no records.
    func refreshPositions() {
        for buffer in buffers {
            buffer.endOffset = consumer.endOffset(of: buffer.partition)?.rawValue
            if buffer.isEmpty, let position = consumer.position(of: buffer.partition) {
                buffer.position = position.rawValue
            }
        }
    }

    /// Pauses and resumes partitions, so that the buffers hold about `budget` bytes.
    func applyBackPressure(budget: Int) {
        let limit = min(max(budget / max(buffers.count, 1), 1), Self.partitionBytesMax)
        let now = consumer.loop.now
        if buffers.contains(where: { $0.byteCount >= limit && !$0.isPaused }) {
            idlePartitionsPausedUntil = now + fetchWait
        }
        let holds = now < idlePartitionsPausedUntil && buffers.contains { $0.byteCount >= limit }
        for buffer in buffers {
            let isPaused = buffer.byteCount >= limit || (holds && buffer.lag == 0)
            guard isPaused != buffer.isPaused else { continue }
            buffer.isPaused = isPaused
            consumer.setPaused(buffer.partition, isPaused)
        }
    }

    func close() { consumer.close() }
}

extension ApplicationError {
    /// Creates the error for an input partition that has no valid offset and whose reset policy is `fail`.
    init(invalidOffset problem: String) {
        self.init(
            .invalidOffset, "\(problem) Reset the application's offsets, or set auto.offset.reset.")
    }
}

extension SourceOffsetReset {
    fileprivate var policy: OffsetReset {
        switch self {
        case .earliest: .earliest
        case .latest: .latest
        case .byDuration(let age): .byDuration(age)
        case .fail: .none
        }
    }
}

extension FetchedChunk {
    /// Decompresses and validates one batch.
    func decode(_ batch: RecordBatchView) throws(ApplicationError) -> InputBatch {
        let indexed = IndexedBatch(batch, from: firstOffset)
        if let reason = indexed.error {
            let error = ClientError.corruptBatch(
                partition, offset: batch.baseOffset, reason: "\(reason)")
            throw ApplicationError(.broker, error.description)
        }
        let entries = indexed.locations.map {
            InputBatch.Entry(
                offset: $0.offset.rawValue, timestamp: $0.timestamp.rawValue, key: $0.key,
                value: $0.value)
        }
        let headers =
            indexed.locations.contains(where: \.hasHeaders)
            ? indexed.locations.map { Record($0, in: indexed.bytes).headers.map(\.copied) } : []
        return InputBatch(bytes: indexed.bytes.array, entries: entries, headers: headers)
    }

    /// Appends copies of the records of one batch, and returns the size of the decompressed batch in bytes.
    package func decode(_ batch: RecordBatchView, into records: inout [InputRecord])
        throws(ApplicationError) -> Int
    {
        let decoded = try decode(batch)
        for index in 0..<decoded.count { records.append(decoded[index]) }
        return decoded.byteCount
    }
}

extension Records.RecordHeader {
    /// A copy of the header in the type that processors use.
    var copied: Serialization.RecordHeader {
        .init(key: String(decoding: key.array, as: UTF8.self), value: value?.array)
    }
}

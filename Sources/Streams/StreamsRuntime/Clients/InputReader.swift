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
    let reset: SourceOffsetReset
    /// The offset after the last batch that the task has received, or nil if it is unknown.
    fileprivate(set) var position: Int64?
    /// The end of the readable records according to the last fetch response.
    fileprivate(set) var endOffset: Int64?
    fileprivate var chunks: [FetchedChunk] = []
    /// The index of the next batch in the first chunk.
    private var nextBatch = 0
    fileprivate var byteCount = 0
    fileprivate var isPaused = false

    init(_ partition: TopicPartition, committed: Int64?, reset: SourceOffsetReset) {
        self.partition = partition
        self.reset = reset
        position = committed
    }

    var isEmpty: Bool { chunks.isEmpty }

    var lag: Int64? {
        guard let position, let endOffset else { return nil }
        return max(endOffset.saturatingSubtract(position), isEmpty ? 0 : 1)
    }

    /// Removes and decodes whole batches until one of the limits is reached.
    func decode(records limit: Int, bytes byteLimit: Int) throws(ApplicationError) -> [InputRecord]
    {
        var records: [InputRecord] = []
        var size = 0
        while let chunk = chunks.first,
            records.isEmpty || (records.count < limit && size < byteLimit)
        {
            if nextBatch < chunk.batches.count {
                size += try chunk.decode(chunk.batches[nextBatch], into: &records)
                position = chunk.batches[nextBatch].nextOffset.rawValue
                nextBatch += 1
            }
            guard nextBatch == chunk.batches.count else { continue }
            position = chunk.nextOffset.rawValue
            byteCount -= chunk.size
            nextBatch = 0
            chunks.removeFirst()
        }
        return records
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
        ) { log.write(.warning, $0.description) }
        consumer.onRecords = wake
        fetchWait = settings.consumer.maxWait
        self.log = log
    }

    var bufferedBytes: Int { buffers.reduce(0) { $0 + $1.byteCount } }

    /// Replaces the assigned partitions. A new partition starts at its buffer's position, or uses its reset policy.
    func assign(_ new: [InputBuffer]) {
        consumer.assign(
            new.map { buffer in
                if buffersByPartition[buffer.partition] === buffer {
                    return (buffer.partition, .current)
                }
                return (
                    buffer.partition,
                    buffer.position.map { .offset(Offset($0)) } ?? .reset(buffer.reset.policy)
                )
            })
        buffers = new
        buffersByPartition = Dictionary(new.map { ($0.partition, $0) }) { first, _ in first }
    }

    /// Moves the fetched batches to their buffers.
    func poll() throws {
        do throws(ClientError) {
            for chunk in try consumer.take() {
                guard let buffer = buffersByPartition[chunk.partition] else { continue }
                buffer.position = buffer.position ?? chunk.firstOffset.rawValue
                buffer.chunks.append(chunk)
                buffer.byteCount += chunk.size
                buffer.endOffset = consumer.endOffset(of: chunk.partition)?.rawValue
            }
        } catch .offsetOutOfRange(let partition, let offset) {
            let missing =
                offset == .none ? "committed offset." : "offset \(offset.rawValue) any more."
            try resetPosition(
                partition,
                after:
                    "Topic \(partition.topic), partition \(partition.partition) has no \(missing)")
        } catch .topicRecreated(let partition) {
            let problem =
                "Topic \(partition.topic), partition \(partition.partition) was deleted and created again."
            try resetPosition(partition, after: problem, to: .earliest)
        } catch {
            throw error.threadError(failingTo: "read the input")
        }
    }

    /// Continues reading at `start`, or else according to the source's reset policy. Throws if that policy is `fail`.
    private func resetPosition(
        _ partition: TopicPartition, after problem: String, to start: SourceOffsetReset? = nil
    )
        throws(ApplicationError)
    {
        guard let buffer = buffersByPartition[partition] else { return }
        guard buffer.reset != .fail else {
            throw ApplicationError(
                .invalidOffset,
                "\(problem) Reset the application's offsets, or set auto.offset.reset.")
        }
        let start = start ?? buffer.reset
        log.write(.warning, "\(problem) Reading continues at the \(start) offset.")
        consumer.seek(partition, to: .reset(start.policy))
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
    /// Appends the records of one batch, and returns the size of their keys and values in bytes.
    package func decode(_ batch: RecordBatchView, into records: inout [InputRecord])
        throws(ApplicationError) -> Int
    {
        var size = 0
        do {
            try forEachRecord(of: batch) { record in
                size += (record.key?.count ?? 0) + (record.value?.count ?? 0)
                records.append(
                    InputRecord(
                        offset: record.offset.rawValue, timestamp: record.timestamp.rawValue,
                        key: record.key?.array, value: record.value?.array,
                        headers: record.headers.map {
                            .init(
                                key: String(decoding: $0.key.array, as: UTF8.self),
                                value: $0.value?.array)
                        }))
            }
        } catch {
            throw ApplicationError(.broker, error.description)
        }
        return size
    }
}

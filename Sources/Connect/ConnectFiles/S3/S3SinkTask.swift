internal import ConnectAPI
internal import ConnectorKit

/// The task of the S3 sink. It has one `PartitionWriter` per Kafka partition, and limits the writers' total memory.
final class S3SinkTask: SinkTask {
    /// The number of records between two memory checks in a `put`. Any record may allocate a new object and compressor.
    private static let recordsPerMemoryCheck = 32

    private let context: any SinkTaskContext
    private let client: SinkBucket
    private let layout: ObjectLayout
    private let policy: RotationPolicy
    private let ignoresTombstones: Bool
    private let bufferMax: Int
    private var partitioner: Partitioner
    private var retrier: PutRetrier
    private var writers: [SinkPartition: PartitionWriter] = [:]
    private var reportedStalls: [String] = []

    init(_ config: Config, context: any SinkTaskContext) throws(ConnectError) {
        self.context = context
        client = SinkBucket(config, context: context)
        layout = ObjectLayout(config)
        partitioner = try Partitioner(config)
        policy = RotationPolicy(config, partitioner: partitioner)
        ignoresTombstones = config[S3Settings.nullBehavior] == .ignore
        bufferMax = config[S3Settings.bufferMax]
        retrier = PutRetrier(
            config, context: context, retriesMax: config[S3Settings.retriesMax],
            backoff: config[S3Settings.backoff])
        try client.checkAccess()
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        let (pending, now) = (retrier.unprocessedRecords(of: records), context.currentTimeMillis)
        let stalls = sortedWriters.compactMap { $0.stallWarning(now: now) }
        if stalls != exchange(&reportedStalls, with: stalls) { context.reportWarnings(stalls) }
        var writtenCount = 0
        client.setRequestDeadline(to: retrier.putDeadline())
        do {
            for record in pending {
                if (writtenCount + 1).isMultiple(of: Self.recordsPerMemoryCheck) {
                    try enforceMemoryLimit(now: now)
                }
                try write(record, now: now)
                writtenCount += 1
            }
            for writer in sortedWriters { try writer.rotateIfDue(now: now) }
            try enforceMemoryLimit(now: now)
        } catch {
            if writtenCount > 0 || client.hasProgressed { retrier.resetFailures() }
            throw retrier.recordFailure(with: error, after: pending.prefix(writtenCount))
        }
        retrier.resetFailures()
        retrier.recordSuccess(records)
    }

    func preCommit(_ current: [SinkPartition: Int64]) -> [SinkPartition: Int64] {
        var safe = current
        for (partition, position) in current {
            if let writer = writers[partition] {
                writer.advanceConsumedPosition(to: position)
                safe[partition] = writer.committableOffset(upTo: position)
            }
        }
        return safe
    }

    func close(_ partitions: [SinkPartition]) {
        for partition in partitions { writers.removeValue(forKey: partition)?.discardOpenBatch() }
        retrier.discardProgress(partitions)
    }

    func stop() { close(writers.keys.sorted()) }

    private var sortedWriters: [PartitionWriter] { writers.sorted { $0.key < $1.key }.map(\.value) }

    private func write(_ record: SinkRecord, now: Int64) throws(ConnectError) {
        if ignoresTombstones, record.record.value.value.isNull { return }
        let encoded: EncodedRecord
        do { encoded = try encode(record, now: now) } catch {
            let located = ConnectError(
                error.kind, "Offset \(record.offset) of \(record.origin): \(error.message)",
                remedy: error.remedy)
            guard error.kind == .data, let reporter = context.errantRecordReporter else {
                throw located
            }
            return try reporter.report(record, error: located)
        }
        try writer(for: record.origin).write(encoded, partitioner: &partitioner, now: now)
    }

    private func encode(_ next: SinkRecord, now: Int64) throws(ConnectError) -> EncodedRecord {
        guard !next.record.value.value.isNull else {
            throw ConnectError(
                .data, "The record is a tombstone.",
                remedy: "To skip tombstones, set behavior.on.null.values=ignore.")
        }
        let time =
            policy.needsTime ? try partitioner.extractTimestamp(of: next.record, now: now) : 0
        let directory = try partitioner.directory(of: next, time: time)
        try layout.checkKeyLength(of: next, in: directory)
        return EncodedRecord(
            source: next, value: try layout.encode(next.record), time: time, directory: directory)
    }

    private func writer(for partition: SinkPartition) throws(ConnectError) -> PartitionWriter {
        if let writer = writers[partition] { return writer }
        let writer = try PartitionWriter(
            partition, layout: layout, policy: policy, client: client, context: context)
        writers[partition] = writer
        return writer
    }

    private func enforceMemoryLimit(now: Int64) throws(ConnectError) {
        var isOverLimit: Bool { writers.values.reduce(0) { $0 + $1.memorySize } > bufferMax }
        guard isOverLimit else { return }
        // First complete the batches that are due, because other partitions may still hold full batches during a `put`.
        for writer in sortedWriters { try writer.rotateIfDue(now: now) }
        guard isOverLimit else { return }
        let largestFirst = sortedWriters.sorted { $0.memorySize > $1.memorySize }
        for writer in largestFirst { try writer.uploadSmallParts() }
        for writer in largestFirst where writer.canRotateEarly && isOverLimit {
            try writer.rotate()
        }
        guard isOverLimit else { return }
        throw ConnectError(
            .fatal,
            "The open S3 objects need more memory than s3.buffer.bytes.max (\(bufferMax) bytes).",
            remedy:
                "Raise that limit, or set rotate.schedule.interval.ms, which lets the task complete objects early."
        )
    }
}

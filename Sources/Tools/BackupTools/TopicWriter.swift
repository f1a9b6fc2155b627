internal import BackupCore
internal import Bytes
internal import ClientRuntime
internal import Model
internal import Platform
internal import Ports
internal import Records
internal import ToolKit

/// The writer that produces restored records to a running cluster, using one `PartitionRewriter` per partition. It
/// collects records, and sends the batches of several partitions concurrently. Each partition has one batch in flight.
struct TopicWriter {
    private struct Target {
        let partition: TopicPartition
        let keepsOffsets: Bool
        var rewriter: PartitionRewriter
        /// The record that was last in the target partition when an interrupted restore was resumed. The restore
        /// compares this record with the backup to detect whether another producer has written to the topic.
        ///
        /// The value is nil after the comparison. It is always nil if the restore preserves the original offsets.
        var unchecked: ConsumerRecord?
    }

    private static let pendingBytesMax = 16 << 20
    /// The estimated memory overhead of one chunk. The overhead arises because a chunk is a slice of a larger download
    /// buffer, and keeps that whole buffer in memory.
    private static let chunkOverheadBytes = 16 << 10
    /// The estimated memory overhead of one record beyond its key, value and headers.
    private static let recordOverheadBytes = 100
    private static let concurrentPartitionsMax = 16
    private static let retryDelay = Duration.milliseconds(200)

    private let admin: Admin
    private let timeout: Duration
    private var targets: [LogID: Target] = [:]
    private var pendingBytes = 0

    init(_ admin: Admin, timeout: Duration) { (self.admin, self.timeout) = (admin, timeout) }

    static func interruption(_ cause: String) -> ToolFailure {
        .failed("The restore has stopped: \(cause) Continue it with --resume and the same --time.")
    }

    /// Registers the partitions of a topic with this writer, so that the writer can restore their records.
    ///
    /// - Parameter ends: The current end offsets of the partitions into which the records are restored. Pass these
    ///   offsets only when resuming an interrupted restore.
    mutating func begin(
        _ topic: RestoredTopic, keepsOffsets: Bool, ends: [TopicPartition: Int64] = [:],
        lastRecords: [TopicPartition: ConsumerRecord] = [:]
    ) {
        for source in topic.partitions {
            let partition = TopicPartition(topic.target, source.log.partition.partition)
            let rewriter = PartitionRewriter(
                source.cut.offsets, groups: topic.groupOffsets[partition.partition] ?? [:],
                producerID: topic.producerID, keepsOffsets: keepsOffsets,
                written: Offset(ends[partition] ?? 0))
            targets[source.id] = Target(
                partition: partition, keepsOffsets: keepsOffsets, rewriter: rewriter,
                unchecked: lastRecords[partition])
        }
    }

    /// Buffers the committed batches from one chunk of backup data. Produces the buffered records to the cluster when
    /// they exceed the memory limit.
    mutating func add(_ batches: [RecordBatchView], to log: LogID) async throws {
        pendingBytes += Self.chunkOverheadBytes
        for batch in batches {
            var records: [Record] = []
            var cursor = try batch.records()
            while let record = try cursor.next() { records.append(record) }
            try add(records, to: log)
            if pendingBytes >= Self.pendingBytesMax { try await flush(isLast: false) }
        }
    }

    mutating func add(_ records: [Record], to log: LogID) throws(ToolFailure) {
        guard var target = targets.removeValue(forKey: log) else { return }
        defer { targets[log] = target }
        for record in records {
            pendingBytes += Self.recordOverheadBytes + record.headerBytes.count
            pendingBytes += (record.key?.count ?? 0) + (record.value?.count ?? 0)
            let offset = target.rewriter.add(record)
            guard let written = target.unchecked, offset == written.offset else { continue }
            guard record.key == written.key, record.value == written.value,
                record.timestamp == written.timestamp
            else { throw Self.difference(at: written) }
            target.unchecked = nil
        }
    }

    /// Sends the remaining buffered records to the cluster.
    ///
    /// - Throws: `ToolFailure` if sending fails, or if a resumed restore finds unexpected data. A resumed restore
    ///   expects the last existing record of each target partition to be in the backup.
    mutating func finish() async throws(ToolFailure) {
        let unchecked = targets.sorted { $0.key < $1.key }.compactMap(\.value.unchecked)
        if let written = unchecked.first { throw Self.difference(at: written) }
        try await flush(isLast: true)
    }

    private static func difference(at written: ConsumerRecord) -> ToolFailure {
        .failed(
            "Offset \(written.offset.rawValue) of \(written.partition) differs from the backup, so the "
                + "restore cannot be resumed. Delete \(written.partition.topic), and restore without --resume."
        )
    }

    private mutating func flush(isLast: Bool) async throws(ToolFailure) {
        pendingBytes = 0
        var work: [(TopicPartition, [PartitionRewriter.Batch])] = []
        for id in targets.keys.sorted() {
            let batches: [PartitionRewriter.Batch]?
            do { batches = try targets[id]?.rewriter.takeBatches(isLast: isLast) } catch {
                throw .failed(error.description)
            }
            if let batches, !batches.isEmpty, let partition = targets[id]?.partition {
                work.append((partition, batches))
            }
        }
        let failure = await withTaskGroup(of: String?.self) { [admin, timeout, work] group in
            var failure: String?
            for (index, (partition, batches)) in work.enumerated() where failure == nil {
                if index >= Self.concurrentPartitionsMax { failure = await group.next() ?? nil }
                group.addTask { await Self.write(batches, to: partition, admin, timeout: timeout) }
            }
            for await result in group { failure = failure ?? result }
            return failure
        }
        if let failure { throw Self.interruption(failure) }
    }

    /// Produces `batches` to `partition` in order. Returns an error message, or nil if all batches were written.
    private static func write(
        _ batches: [PartitionRewriter.Batch], to partition: TopicPartition, _ admin: Admin,
        timeout: Duration
    ) async -> String? {
        var remaining = batches[...]
        var deadline = SystemClock.monotonic() + timeout
        while let batch = remaining.first {
            do throws(ClientError) {
                let results = try await admin.sendToLeaders(.produce(batch.bytes, to: partition))
                guard try results[partition]?.get() == batch.baseOffset else {
                    return "Another producer has written to \(partition)."
                }
                remaining.removeFirst()
                deadline = SystemClock.monotonic() + timeout
            } catch {
                guard error.isTransient, SystemClock.monotonic() < deadline else {
                    return "\(partition) cannot be written: \(error)"
                }
                await pause(for: retryDelay)
            }
        }
        return nil
    }

    // MARK: Results

    func keepsOffsets(of topic: RestoredTopic) -> Bool {
        targets[topic.partitions[0].id]?.keepsOffsets ?? false
    }

    func recordCount(of topic: RestoredTopic) -> Int64 {
        topic.partitions.reduce(0) { $0 + (targets[$1.id]?.rewriter.recordCount ?? 0) }
    }

    /// Returns, for each consumer group, the offsets in the restored topic at which the group must resume consuming.
    func groupOffsets(of topic: RestoredTopic) -> [Identifier: [TopicPartition: CommittedOffset]] {
        var offsets: [Identifier: [TopicPartition: CommittedOffset]] = [:]
        for target in topic.partitions.compactMap({ targets[$0.id] }) {
            for (group, found) in target.rewriter.groupOffsets {
                offsets[group, default: [:]][target.partition] = CommittedOffset(
                    found.offset, metadata: found.metadata)
            }
        }
        return offsets
    }
}

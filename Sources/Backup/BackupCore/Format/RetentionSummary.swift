internal import Bytes
internal import Model

/// The `retention.ms` and `retention.bytes` that apply to a topic. The value -1 means that there is no limit.
package struct RetentionLimits: Equatable, Sendable {
    private(set) var ageMs: Int64
    private(set) var bytes: Int64

    /// Reads the limits from a topic's configs. Returns nil if `cleanup.policy`, `retention.ms` or `retention.bytes` is
    /// missing.
    package init?(configs: [String: String]) {
        guard let policies = configs["cleanup.policy"]?.split(whereSeparator: ", ".contains),
            let ageMs = configs["retention.ms"].flatMap({ Int64($0) }),
            let bytes = configs["retention.bytes"].flatMap({ Int64($0) })
        else { return nil }
        func limit(_ value: Int64) -> Int64 {
            policies.contains("delete") && (0..<BackupTimeline.never.rawValue).contains(value)
                ? value : -1
        }
        (self.ageMs, self.bytes) = (limit(ageMs), limit(bytes))
    }

    /// Sets the time limit to the larger of this time limit and the time limit of `other`, and does the same for the
    /// size limit. The value -1 means no limit, and counts as larger than any other value.
    mutating func raise(to other: RetentionLimits) {
        ageMs = min(ageMs, other.ageMs) < 0 ? -1 : max(ageMs, other.ageMs)
        bytes = min(bytes, other.bytes) < 0 ? -1 : max(bytes, other.bytes)
    }

    /// Returns the time at which `retention.ms` deletes a record that has the timestamp `time`.
    func expiry(ofRecordAt time: Timestamp) -> Timestamp {
        let never = BackupTimeline.never
        return ageMs < 0 ? never : min(never, Timestamp(time.rawValue + ageMs))
    }
}

/// A summary of a log that lets the backup detect records that were deleted before their normal expiry
/// (docs/design/backup.md). DeleteRecords or a lowered retention setting can cause such an early deletion.
///
/// The summary holds the offsets and timestamps of a few batches. It also holds the highest retention limits that the
/// log has had since the last full backup.
struct RetentionSummary: Equatable, Sendable {
    struct Sample: Equatable, Sendable {
        let baseOffset: Offset
        let maxTimestamp: Timestamp
        /// The total size in bytes of the log's batches that the backup copied before this batch.
        let position: Int64
    }

    /// The divisor that determines how far apart the batches in `samples` are. The distance between two sampled batches
    /// is roughly the length of the log's offset range divided by this value. As a result, `samples` always has fewer
    /// than 20 entries.
    private static let spacingDivisor: Int64 = 8

    /// A sample of the batches that the backup has copied from the log, in offset order. The first batch may be below
    /// the log start offset. All other batches are at or above that offset.
    private(set) var samples: [Sample] = []
    /// The highest retention time and the highest retention size that the backup has seen in the configs of this log's
    /// topic. Nil if the backup cannot read these configs.
    private(set) var limits: RetentionLimits?
    /// True if `martlet restore --topic` has written batches of this log.
    var isRestored = false

    /// Receives the next batch that the backup has copied. Adds the batch to `samples` if its offset is far enough from
    /// the offset of the previous sample.
    mutating func add(_ batch: Sample, logStart: Offset) {
        let spacing = (batch.baseOffset - logStart) / Self.spacingDivisor
        if let last = samples.last, batch.baseOffset - last.baseOffset <= spacing { return }
        samples.append(batch)
        var index = 1
        while index + 1 < samples.count {
            if samples[index + 1].baseOffset - samples[index - 1].baseOffset <= spacing {
                samples.remove(at: index)
            } else {
                index += 1
            }
        }
    }

    /// Updates this summary with the log's current start offset and the topic's current retention limits.
    ///
    /// - In `samples`, the method finds the last batch that starts at or below `logStart`, and removes all earlier
    ///   batches.
    /// - For `retention.ms` and `retention.bytes`, the method keeps the maximum of the stored value and the current
    ///   value.
    mutating func update(logStart: Offset, limits current: RetentionLimits?) {
        samples.removeFirst(samples.lastIndex { $0.baseOffset <= logStart } ?? 0)
        guard var raised = current else { return }
        if let limits { raised.raise(to: limits) }
        limits = raised
    }

    /// Checks whether the records below `logStart` were deleted earlier than the retention settings allow.
    ///
    /// The check tolerates some deviation from `retention.ms`, because the clocks of the broker and the backup can
    /// differ. It also tolerates some deviation from `retention.bytes`, because that limit counts uncommitted records
    /// too.
    ///
    /// - Parameter remainingBytes: An upper bound for the size of the log between `logStart` and the log's end.
    /// - Returns: The time until which the records should have been kept, or nil if retention can explain the deletion.
    func expiry(ofRecordsBelow logStart: Offset, remainingBytes: Int64, now: Timestamp)
        -> Timestamp?
    {
        guard let limits, limits.bytes < 0 || remainingBytes < limits.bytes / 2,
            let newest = samples.filter({ $0.baseOffset < logStart }).map(\.maxTimestamp).max()
        else { return nil }
        let tolerance = max(limits.ageMs, 0) / 10
        guard limits.expiry(ofRecordAt: newest).rawValue > now.rawValue + tolerance else {
            return nil
        }
        // The records were deleted before their retention time had passed. Return the time at which the last deleted
        // record would normally have expired.
        //
        // The timestamp of that record is unknown. `newest` is only the highest timestamp in a sample of the deleted
        // batches, so it may be too early. To be safe, use the current time instead if that time is later.
        return limits.expiry(ofRecordAt: max(newest, now))
    }
}

extension RetentionSummary: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        samples = try reader.decode()
        limits = try reader.bool() ? RetentionLimits(from: &reader) : nil
        isRestored = try reader.bool()
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(samples)
        writer.bool(limits != nil)
        if let limits { writer.encode(limits) }
        writer.bool(isRestored)
    }
}

extension RetentionSummary.Sample: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            baseOffset: try reader.decode(), maxTimestamp: try reader.decode(),
            position: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(baseOffset)
        writer.encode(maxTimestamp)
        writer.encode(position)
    }
}

extension RetentionLimits: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        ageMs = try reader.number(upTo: BackupTimeline.never.rawValue)
        bytes = try reader.decode()
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(ageMs)
        writer.encode(bytes)
    }
}

extension BackupState {
    /// Adds batches that the backup has copied to the `RetentionSummary` of `log`. A producer can choose any timestamp,
    /// so this method clamps the batches' timestamps to the range that the backup's file format can store.
    mutating func addToSummary(
        of log: LogID, _ batches: [(baseOffset: Offset, maxTimestamp: Timestamp, size: Int)],
        logStart: Offset
    ) {
        var (summary, position) = (
            retentionSummaries[log] ?? RetentionSummary(), copiedBytes[log] ?? 0
        )
        for batch in batches {
            let sample = RetentionSummary.Sample(
                baseOffset: max(batch.baseOffset, .zero),
                maxTimestamp: min(max(batch.maxTimestamp, .none), BackupTimeline.never),
                position: position)
            summary.add(sample, logStart: logStart)
            position = max(position, 0).addingWithinFormatLimit(Int64(batch.size))
        }
        (retentionSummaries[log], copiedBytes[log]) = (summary, position)
    }

    /// Returns an upper bound for the total size of a log's backed-up batches at or above the log start offset.
    func remainingBytes(of log: LogID) -> Int64 {
        (copiedBytes[log] ?? 0) - max(retentionSummaries[log]?.samples.first?.position ?? 0, 0)
    }
}

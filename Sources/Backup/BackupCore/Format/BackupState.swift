package import Bytes
package import Model

/// The state that a backup had when it wrote a particular backup object. If that object contains a restore point, the
/// state describes the cluster at that restore point.
///
/// Most backup objects store only how the state has changed since the previous object. A *checkpoint* is a backup
/// object that stores the whole state.
package struct BackupState: Equatable, Sendable {
    package internal(set) var logs: [LogID: ArchivedLog] = [:]
    package internal(set) var cuts: [LogID: LogCut] = [:]
    package internal(set) var groupOffsets: [GroupPartition: GroupOffset] = [:]
    /// The configs, ACLs and quotas, as framed metadata records.
    package internal(set) var settings: [SharedBytes] = []
    /// Messages for the user that describe what the backup could not read.
    package internal(set) var omissions: [String] = []
    /// The number of partitions of `__consumer_offsets`, or 0 if the backup cannot read that topic.
    var offsetsPartitionCount = 0
    /// The highest producer ID in the copied batches, counting only the IDs that the cluster has allocated. IDs at or
    /// above `ProducerID.firstSelfAssigned` do not count, because producers choose these IDs themselves.
    var maxProducerID = ProducerID.none
    var progress: [LogID: LogProgress] = [:]
    /// The last copied batch of each log.
    var lastBatches: [LogID: BatchFingerprint] = [:]
    package internal(set) var nextLogID = LogID(0)
    /// The time up to which the backup has caught up. The backup contains every record that was committed before this
    /// time, except in the logs that it could not read.
    ///
    /// This value is the start time of the last completed copy pass.
    var caughtUpTime = Timestamp.none
    package internal(set) var timeline = BackupTimeline()
    /// The partitions that the backup could not read when it took the restore point.
    package internal(set) var unreadPartitions: [TopicPartition: UnreadPartition] = [:]
    /// The log start offset that each log's leader has reported.
    var logStarts: [LogID: Offset] = [:]
    /// The highest schema ID in the copied records of the schema registry's topic, for each schema registry context.
    var highestSchemaIDs: [String: Int64] = [:]
    /// The sequence number of the last backup object that has been read back from the object store and found intact, or
    /// -1. All earlier objects of the chain were intact too.
    package internal(set) var verifiedSequence: Int64 = -1
    var retentionSummaries: [LogID: RetentionSummary] = [:]
    /// For each log, the total size in bytes of the batches that the backup has copied.
    ///
    /// This total changes often, so it is kept outside the log's `RetentionSummary`. Otherwise, the backup would have
    /// to store the whole summary again after each change.
    var copiedBytes: [LogID: Int64] = [:]
    /// For each log, the start of the newest contiguous range of backed-up offsets. The range ends with the last
    /// backed-up batch.
    var copyStarts: [LogID: Offset] = [:]
    /// The gaps of each log. The backup fills the gaps with empty batches and abort markers, so that the stored offsets
    /// stay contiguous.
    var gaps: [LogID: [Range<Offset>]] = [:]
    /// Summaries of what the backup has stored earlier for each log's partition.
    ///
    /// The backup sometimes copies a partition again. It then compares the new copy with these summaries, to detect
    /// records that the source cluster has lost. A summary is removed after that comparison.
    var earlierCopies: [LogID: [EarlierCopy]] = [:]
    /// The key sample of each compacted log. If the backup copies the partition again and a sampled key is missing, the
    /// source cluster may have lost records.
    var keySamples: [LogID: KeySample] = [:]

    package init() {}

    /// Encodes how this state differs from the earlier state `old`. To encode the whole state, pass an empty state as
    /// `old`.
    func changes(since old: BackupState) -> SharedBytes {
        var writer = ByteWriter(capacity: 1024)
        logs.encodeChanges(since: old.logs, to: &writer)
        progress.encodeChanges(since: old.progress, to: &writer)
        lastBatches.encodeChanges(since: old.lastBatches, to: &writer)
        cuts.encodeChanges(since: old.cuts, to: &writer)
        groupOffsets.encodeChanges(since: old.groupOffsets, to: &writer)
        let hasNewSettings = settings != old.settings
        writer.bool(hasNewSettings)
        if hasNewSettings { writer.encode(settings) }
        writer.encode(omissions)
        writer.size(offsetsPartitionCount)
        writer.encode(maxProducerID)
        writer.encode(nextLogID)
        writer.encode(caughtUpTime)
        timeline.encodeChanges(since: old.timeline, to: &writer)
        unreadPartitions.encodeChanges(since: old.unreadPartitions, to: &writer)
        logStarts.encodeChanges(since: old.logStarts, to: &writer)
        highestSchemaIDs.encodeChanges(since: old.highestSchemaIDs, to: &writer)
        writer.encode(verifiedSequence)
        retentionSummaries.encodeChanges(since: old.retentionSummaries, to: &writer)
        copiedBytes.encodeChanges(since: old.copiedBytes, to: &writer)
        copyStarts.encodeChanges(since: old.copyStarts, to: &writer)
        gaps.encodeChanges(since: old.gaps, to: &writer)
        earlierCopies.encodeChanges(since: old.earlierCopies, to: &writer)
        keySamples.encodeChanges(since: old.keySamples, to: &writer)
        return writer.finish()
    }

    /// Updates this state with the changes in `manifest`, which must belong to the next object of the backup chain.
    package mutating func apply(_ manifest: ObjectManifest) throws(BackupError) {
        if manifest.isCheckpoint { self = BackupState() }
        var reader = ByteReader(manifest.stateChanges)
        do throws(DecodeError) {
            try logs.applyChanges(from: &reader)
            try progress.applyChanges(from: &reader)
            try lastBatches.applyChanges(from: &reader)
            try cuts.applyChanges(from: &reader)
            try groupOffsets.applyChanges(from: &reader)
            if try reader.bool() {
                settings = (try reader.decode() as [SharedBytes]).map { $0.detached() }
            }
            omissions = try reader.decode()
            offsetsPartitionCount = try reader.size()
            maxProducerID = ProducerID(try reader.number())
            nextLogID = try reader.decode()
            caughtUpTime = try reader.decode()
            try timeline.applyChanges(from: &reader)
            try unreadPartitions.applyChanges(from: &reader)
            try logStarts.applyChanges(from: &reader)
            try highestSchemaIDs.applyChanges(from: &reader)
            verifiedSequence = try reader.number(upTo: manifest.name.sequence)
            try retentionSummaries.applyChanges(from: &reader)
            try copiedBytes.applyChanges(from: &reader)
            try copyStarts.applyChanges(from: &reader)
            try gaps.applyChanges(from: &reader)
            try earlierCopies.applyChanges(from: &reader)
            try keySamples.applyChanges(from: &reader)
            try reader.finish()
        } catch {
            throw .corrupt(manifest.name, "its state cannot be decoded (\(error))")
        }
    }
}

internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import Configuration
internal import Diagnostics
internal import Health
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TextFormats
internal import TieredBucket
internal import ToolKit

/// The step of a cluster restore that lets tiered topics keep using their remote segments in the original cluster's
/// bucket, instead of copying these records to disk (docs/design/backup.md). This step only reads the bucket.
struct RestoreAttachment: Sendable {
    /// The maximum size in bytes of a config value in the metadata log.
    private static let configBytesMax = Int(Int16.max)

    /// For each tiered topic, the leader epoch with which its partitions start in the restored cluster.
    private(set) var firstEpochs: [Identifier: LeaderEpoch] = [:]
    /// The local log start offset of each restored partition, with the leader epochs and the producer state at that
    /// offset. The records below that offset stay in the tiered storage bucket. A partition that is restored entirely
    /// to disk has no entry.
    private(set) var localStarts: [LogID: LogContinuation] = [:]
    /// The config records for the restored cluster. They impose two restrictions on that cluster:
    /// - It must not change the original cluster's tiered storage bucket.
    /// - It must not read remote records that were written after the restore point.
    private(set) var configs: [ConfigRecord] = []
    /// The lines of output that list which records the restored cluster will read from the tiered storage bucket. The
    /// restore does not copy these records to disk.
    private(set) var report: [String] = []
    private let bucket: Bucket

    /// Determines which records of the backup being restored are also in the tiered storage bucket. The restored
    /// cluster will read these records from the bucket, so the restore does not need to copy them to disk.
    init(_ source: LocatedPoint, in backup: BackupAccess, bucket: Bucket) async throws(ToolFailure)
    {
        self.bucket = bucket
        let topics = source.point.tieredTopics
        guard !topics.isEmpty else {
            throw .failed(
                "Nothing was restored, because this point has no tiered topic. Omit --attach.")
        }
        var segments: [LogID: [StoredTopic.Segment]] = [:]
        var prefixes: [LogID: RemotePrefix] = [:]
        for partitions in topics {
            let stored = try await storedSegments(of: partitions[0].log)
            try addConfigs(of: partitions, stored: stored.map(\.metadata))
            let byPartition = Dictionary(grouping: stored, by: \.partition)
            for partition in partitions {
                let own = byPartition[partition.log.partition.partition] ?? []
                segments[partition.id] = own
                prefixes[partition.id] = try await prefix(of: partition, among: own)
            }
        }
        let confirmed = try await confirm(prefixes, of: topics.flatMap(\.self), source, in: backup)
        prefixes = prefixes.filter { confirmed.contains($0.key) }
        localStarts = prefixes.mapValues(\.state)
        report += topics.flatMap { lines(for: $0, segments: segments, prefixes: prefixes) }
        report.append(
            "The new cluster neither uploads nor deletes objects in \(url), and the source cluster can still delete "
                + "them. Once the source cluster has stopped for good, run martlet tiered-storage take-over."
        )
        configs.append(
            ConfigRecord(
                resourceType: ConfigRecord.brokerResource, resourceName: "",
                name: BucketOwner.readOnlyConfigName, value: "true"))
    }

    private var url: String { bucket.manager.store.url }

    /// Returns the intact segments of a topic, and reports the damaged segments.
    private mutating func storedSegments(of log: ArchivedLog) async throws(ToolFailure)
        -> [StoredTopic.Segment]
    {
        let keys = bucket.manager.keys
        let prefix = keys.topicPrefix(topic: log.partition.topic.text, topicID: log.topicID.uuid)
        let inventory = BucketInventory(try await bucket.listObjects(prefix: prefix), keys: keys)
        guard let listed = try await bucket.readTopics(of: inventory.segments).first else {
            return []
        }
        let topic = try await bucket.removingConflicts(from: listed)
        report += (topic.damage + topic.conflicts).map { "Warning: \(topic.label): \($0)" }
        return topic.segments
    }

    private mutating func addConfigs(
        of partitions: [RestorePoint.Partition], stored: [RemoteSegmentMetadata]
    ) throws(ToolFailure) {
        let log = partitions[0].log
        let topic = log.partition.topic
        guard
            let epoch = RestorePlan.firstEpoch(
                ofAttached: partitions, lastStoredEpoch: stored.map(\.lastEpoch).max() ?? .zero)
        else {
            throw .failed(
                "\(topic) cannot be attached, because its leader epochs are too high. Omit --attach."
            )
        }
        let boundary = RestoreBoundary(
            topicID: log.topicID, firstEpoch: epoch,
            endOffsets: partitions.map(\.cut.offsets.upperBound))
        guard boundary.text.utf8.count <= Self.configBytesMax else {
            throw .failed(
                "\(topic) cannot be attached, because it has too many partitions. Omit --attach.")
        }
        firstEpochs[topic] = epoch
        configs.append(
            ConfigRecord(
                resourceType: ConfigRecord.topicResource, resourceName: topic,
                name: RestoreSettings.boundaryName, value: boundary.text))
    }

    // MARK: Selecting the segments

    /// The initial part of a partition's log that remote segments cover without an offset gap. This part begins at the
    /// log start offset.
    private struct RemotePrefix {
        let size: Int64
        /// The manifest of the last remote segment in this range of the log.
        let manifest: SegmentManifest
        /// The offset, the leader epochs and the producer state at the end of the last remote segment.
        let state: LogContinuation
    }

    /// Returns the remote segments that hold the partition's oldest records, or nil if there are no such segments. The
    /// restore does not need to write the records of these segments to the local disk.
    private mutating func prefix(
        of partition: RestorePoint.Partition, among stored: [StoredTopic.Segment]
    ) async throws(ToolFailure) -> RemotePrefix? {
        let cut = partition.cut
        let usable = stored.filter {
            !$0.listed.isDeleted && $0.metadata.lastEpoch <= cut.leaderEpoch
                && cut.offsets.contains($0.metadata.endOffset)
        }
        guard let run = StoredTopic.runs(of: usable).first,
            run.offsets.contains(cut.offsets.lowerBound),
            let last = StoredTopic.newest(among: run.segments)
        else { return nil }
        let segments = run.segments.map(\.metadata).filter {
            $0.endOffset <= last.metadata.endOffset
        }
        let (manifest, state): (SegmentManifest, LogContinuation)
        do throws(RemoteStorageError) {
            (manifest, state) = try await readState(atEndOf: last)
        } catch {
            try reportDamage(error)
            return nil
        }
        // After an unclean leader election, the bucket can contain segments that are no longer part of the partition's
        // log. `RemoteLog` recognizes these segments by their leader epochs, and ignores them.
        let log = RemoteLog(
            RemoteSegmentList(topic: partition.log.partition.topic, uploaded: segments),
            epochs: state.epochs.map { EpochStart($0.epoch, at: $0.startOffset) },
            startOffset: cut.offsets.lowerBound, localOffsets: state.offset..<state.offset)
        guard state.lastEpoch == last.metadata.lastEpoch, log.gaps(between: log.parts()).isEmpty
        else { return nil }
        return RemotePrefix(
            size: segments.reduce(0) { $0 + Int64($1.size) }, manifest: manifest, state: state)
    }

    private func readState(atEndOf segment: StoredTopic.Segment) async throws(RemoteStorageError)
        -> (SegmentManifest, LogContinuation)
    {
        let manifest = try await bucket.perform {
            $0.readManifest(of: RemoteSegment(name: segment.listed.name), completion: $1)
        }
        let epochs = try await bucket.perform {
            $0.readIndex(.leaderEpoch, of: manifest, completion: $1)
        }
        let producers = try await bucket.perform {
            $0.readIndex(.producerSnapshot, of: manifest, completion: $1)
        }
        do throws(LogError) {
            // Pass the time zero, so that no producer state expires here. The brokers apply their own producer
            // expiration time when they load the log.
            let state = try LogContinuation(
                at: segment.metadata.offsets.upperBound, leaderEpochs: epochs,
                producerSnapshot: producers, producerExpiration: .hours(1), now: Timestamp(0))
            return (manifest, state)
        } catch {
            throw .corrupt(key: manifest.indexesKey, reason: "\(error)")
        }
    }

    /// Adds a warning about a damaged object in the bucket to the report. Throws if `error` has a cause other than
    /// damage, such as an outage of the object store.
    private mutating func reportDamage(_ error: RemoteStorageError) throws(ToolFailure) {
        guard error.isDamage else {
            throw .failed(
                "Nothing was restored, because the bucket cannot be read: \(error.description)")
        }
        report.append("Warning: \(error.description)")
    }

    /// Returns the partitions whose remote segments in tiered storage match the backup.
    ///
    /// For each partition in `prefixes`, this method takes the last batch of the last remote segment, and compares it
    /// with the backup's batch at the same offset. If the two batches are equal, tiered storage and the backup have the
    /// same history up to that offset.
    private mutating func confirm(
        _ prefixes: [LogID: RemotePrefix], of partitions: [RestorePoint.Partition],
        _ source: LocatedPoint, in backup: BackupAccess
    ) async throws(ToolFailure) -> Set<LogID> {
        let lastOffsets = prefixes.mapValues { $0.state.offset - 1..<$0.state.offset }
        let selected = partitions.compactMap { partition in
            lastOffsets[partition.id].map(partition.limited)
        }
        guard !selected.isEmpty else { return [] }
        var confirmed: Set<LogID> = []
        var failures: [RemoteStorageError] = []
        try await backup.read(
            RestoreSelection(selected, of: source.point), in: source.sequences, of: source.chain
        ) { [bucket] object in
            for case .records(let chunk) in object.parts {
                guard let manifest = prefixes[chunk.log]?.manifest,
                    let offsets = lastOffsets[chunk.log]
                else { continue }
                switch await Self.compare(chunk, at: offsets, withEndOf: manifest, in: bucket) {
                case .success(let isEqual): if isEqual { confirmed.insert(chunk.log) }
                case .failure(let error): failures.append(error)
                }
            }
        }
        for error in failures { try reportDamage(error) }
        return confirmed
    }

    private static func compare(
        _ chunk: LogChunk, at offsets: Range<Offset>, withEndOf manifest: SegmentManifest,
        in bucket: Bucket
    ) async -> Result<Bool, RemoteStorageError> {
        let batch: SharedBytes
        // Read the batch from the backup, in order to compare it with the end of the remote segment. If the batch is
        // invalid, return "not equal" instead of an error. The restore reports the error later, when it writes the
        // batch to disk.
        do { batch = try chunk.batches(in: offsets) } catch { return .success(false) }
        let size = manifest.segmentSize
        guard !batch.isEmpty, batch.count <= size else { return .success(false) }
        do throws(RemoteStorageError) {
            let pieces = try await bucket.perform {
                $0.readRange(size - batch.count..<size, of: manifest, completion: $1)
            }
            return .success(SharedBytes(joining: pieces) == batch)
        } catch {
            return .failure(error)
        }
    }

    // MARK: Verdict

    private func lines(
        for partitions: [RestorePoint.Partition], segments: [LogID: [StoredTopic.Segment]],
        prefixes: [LogID: RemotePrefix]
    ) -> [String] {
        var (remoteCount, localCount, size, laterCount) = (Int64(0), Int64(0), Int64(0), 0)
        var warnings: [String] = []
        for partition in partitions {
            let (offsets, stored) = (partition.cut.offsets, segments[partition.id] ?? [])
            let localStart = prefixes[partition.id]?.state.offset ?? offsets.lowerBound
            remoteCount += localStart - offsets.lowerBound
            localCount += offsets.upperBound - localStart
            size += prefixes[partition.id]?.size ?? 0
            laterCount += stored.count { $0.metadata.endOffset >= offsets.upperBound }
            if stored.contains(where: {
                (localStart..<offsets.upperBound).contains($0.metadata.endOffset)
            }) {
                warnings.append(
                    "Warning: \(partition.log.partition) is restored to the disks from offset \(localStart.rawValue) "
                        + "on, because the segment with that offset is missing, deleted, damaged or different from "
                        + "the backup.")
            }
        }
        let topic = partitions[0].log.partition.topic
        var summary =
            "\(topic): The bucket keeps \(counted(remoteCount, "offset")) (\(TextFormatting.size(size))), and the "
            + "disks receive \(counted(localCount, "offset"))."
        if laterCount > 0 {
            summary +=
                " The bucket also has \(counted(laterCount, "segment")) with records after this point, which the new "
                + "cluster never serves or deletes."
        }
        return [summary] + warnings
    }
}

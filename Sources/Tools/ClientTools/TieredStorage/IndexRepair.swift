internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Diagnostics
internal import Health
internal import Model
internal import Platform
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// Repairs `__remote_log_metadata` by using the segment manifests in the tiered storage bucket
/// (docs/design/tiered-storage.md).
struct IndexRepair {
    let admin: Admin
    let client: ClientConfiguration
    let host: ToolContext
    /// The contents of `__remote_log_metadata`. The caller must list the bucket first, and read this topic afterwards.
    let catalog: RemoteLogCatalog
    let isDryRun: Bool

    /// Returns the segments in the bucket that `__remote_log_metadata` records neither as completely uploaded nor as
    /// deleted.
    func unindexedSegments(in inventory: BucketInventory) -> [ListedSegment] {
        var indexed = catalog.deletedSegments
        for key in catalog.cache.partitions {
            indexed.formUnion(
                (catalog.cache[key]?.segments ?? []).filter { $0.state != .copyStarted }.map(\.id))
        }
        return inventory.segments.filter { !indexed.contains($0.name.segmentID) }
    }

    /// Selects the segments that the repair adds to the remote log metadata.
    ///
    /// - A normal segment is selected if it overlaps one of the `gaps`, because the segment then supplies missing
    ///   offsets.
    /// - A segment that is marked as deleted in the bucket is selected only if it lies outside all gaps. Adding this
    ///   segment to the metadata lets the brokers finish its deletion.
    ///
    /// - Parameter unindexed: The segments that are in the bucket but not in the metadata.
    /// - Parameter gaps: The offset ranges that the metadata lacks. They exclude the leader's local log and the offsets
    ///   below the log start offset.
    static func selected(among unindexed: [StoredTopic.Segment], gaps: [Range<Offset>])
        -> [StoredTopic.Segment]
    {
        unindexed.filter {
            $0.listed.isDeleted != gaps.contains(where: $0.metadata.offsets.overlaps)
        }
    }

    /// Adds missing segments to the remote log metadata of a topic. `unindexed` has the segments that are in the bucket
    /// but not in the metadata. Returns true if the metadata then covers all remote offsets.
    func repair(_ topic: TopicDescription, from unindexed: StoredTopic?) async throws(ToolFailure)
        -> Bool
    {
        var isComplete = true
        let boundary = try await restoreBoundary(of: topic)
        for number in topic.partitions.map(\.partition) {
            let (partition, key) = (
                TopicPartition(topic.name, number), PartitionKey(topic.id, number)
            )
            let candidates =
                unindexed?.segments.filter {
                    $0.partition == number && boundary?.excludes($0.metadata, of: number) != true
                } ?? []
            let added: [StoredTopic.Segment]
            let remaining: [Range<Offset>]
            do throws(ClientError) {
                (added, remaining) = try await plan(for: partition, key, candidates: candidates)
            } catch {
                isComplete = false
                host.output.line(
                    "\(partition): not repaired, because its leader did not respond: \(error.description)"
                )
                continue
            }
            if !added.isEmpty {
                let changes = added.flatMap {
                    RemoteLogEvent.Change.indexing($0.metadata, isDeleted: $0.listed.isDeleted)
                }
                if !isDryRun { try await append(changes, of: topic.name, key) }
                host.output.line(
                    "\(partition): \(isDryRun ? "would index" : "indexed") \(counted(added.count, "segment"))"
                )
            }
            if candidates.count > added.count {
                host.output.line(
                    "\(partition): omitted \(counted(candidates.count - added.count, "segment")) that the log does "
                        + "not need")
            }
            for gap in remaining {
                isComplete = false
                host.output.line(
                    "\(partition): the bucket has no intact segment for the offsets \(gap.lowerBound.rawValue) to "
                        + "\(gap.upperBound.rawValue - 1)")
            }
        }
        return isComplete
    }

    func restoreBoundary(of topic: TopicDescription) async throws(ToolFailure) -> RestoreBoundary? {
        let configs = try await requireSuccess(
            await admin.topicConfig(RestoreSettings.boundaryName, of: [topic.name]))
        return configs[topic.name].flatMap { RestoreBoundary(parsing: $0, of: topic.id) }
    }

    private func plan(
        for partition: TopicPartition, _ key: PartitionKey, candidates: [StoredTopic.Segment]
    )
        async throws(ClientError) -> (added: [StoredTopic.Segment], remainingGaps: [Range<Offset>])
    {
        let localStart = try await offset(.earliestLocal, of: partition).offset
        let start = try await offset(.earliest, of: partition).offset
        guard start < localStart else { return (Self.selected(among: candidates, gaps: []), []) }
        let indexed = catalog.readableSegments(of: key)
        let ends = try await RemoteLogVerification.epochEnds(
            of: indexed + candidates.map(\.metadata), in: partition, using: admin)
        func gaps(adding added: [StoredTopic.Segment]) -> [Range<Offset>] {
            let segments = indexed + added.filter { !$0.listed.isDeleted }.map(\.metadata)
            return RemoteLogVerification.gaps(
                between: segments.sorted { $0.startOffset < $1.startOffset },
                in: start..<localStart,
                epochEnds: ends)
        }
        let added = Self.selected(among: candidates, gaps: gaps(adding: []))
        return (added, gaps(adding: added))
    }

    func offset(_ spec: OffsetSpec, of partition: TopicPartition) async throws(ClientError)
        -> ListedOffset
    {
        guard let listed = try await admin.listOffsets([(partition, spec)]).first else {
            throw .rejected(.unknownTopicOrPartition, message: nil)
        }
        return try listed.result.get()
    }

    /// Appends remote log metadata events for one partition of `topic` to `__remote_log_metadata`.
    func append(_ changes: [RemoteLogEvent.Change], of topic: Identifier, _ key: PartitionKey)
        async throws(ToolFailure)
    {
        let name = RemoteLogMetadataTopic.name
        let described = try await requireSuccess(await admin.describeTopics([name]))
        guard let partitionCount = described.first?.1.value?.partitions.count, partitionCount > 0
        else {
            throw .failed("The topic \(name) is unavailable. Run martlet explain topic \(name).")
        }
        let home = Murmur2.partition(
            of: RemoteLogMetadataTopic.partitioningKey(of: key), among: partitionCount)
        let producer = Producer(client, runtime: try host.runtime())
        do {
            for change in changes {
                let value = try RemoteLogEvent(change, topic: topic, partition: key)
                    .encoded(by: .none, at: SystemClock.wall())
                _ = try await producer.send(
                    ProducerRecord(topic: name, partition: home, value: value))
            }
        } catch {
            throw .failed(
                "\(name) cannot be written: \(error) Run the command again to continue.")
        }
        await producer.close()
    }
}

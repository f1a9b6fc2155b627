internal import Bytes
internal import ClientRuntime
internal import Compression
internal import InvariantChecking
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import RemoteLogMetadata
internal import RemoteStorage
internal import SimulatedIO
internal import Wire
internal import WireMessages

/// Simulates the loss of `__remote_log_metadata`, and its repair from the segments in the bucket
/// (docs/design/tiered-storage.md).
extension TieredCluster {
    private typealias StoredSegment = (listed: ListedSegment, metadata: RemoteSegmentMetadata)

    private static let metadataPartitionCount = 2

    /// Deletes `__remote_log_metadata` and restarts all brokers, which then create that topic again.
    ///
    /// - Parameter whileStopped: Called while no broker is running.
    func restartWithEmptyMetadataTopic(using admin: SimulatedAdmin, whileStopped: () -> Void = {}) {
        admin.configure(.remoteLogMetadataTopic, "deletion.protection.enable", "false")
        cluster.waitUntil("the protection is disabled") { admin.isIdle }
        admin.deleteTopic(.remoteLogMetadataTopic)
        cluster.waitUntil("the metadata topic is deleted") { admin.isIdle }
        for node in brokers { node.kill() }
        cluster.waitUntil("all brokers are fenced") {
            cluster.checker.committedMetadata.allBrokers.allSatisfy(\.isFenced)
        }
        whileStopped()
        cluster.waitUntilHealthy()
        cluster.waitUntil("the metadata topic is created again") {
            cluster.checker.committedMetadata.topic(named: .remoteLogMetadataTopic) != nil
        }
        cluster.waitUntilHealthy()
    }

    /// Returns the base offset of a replica's first local segment, or the largest offset if the replica has no segment.
    func localStart(of partition: TopicPartition, on node: SimulatedNode) -> Offset {
        let first = node.paths(of: partition, endingIn: ".log").first?.split(separator: "/").last
        return first.flatMap { SegmentFileName(String($0)) }?.offset ?? Offset(.max)
    }

    /// Deletes and recreates `__remote_log_metadata`, and then appends the records that `martlet tiered-storage repair`
    /// appends. The cluster must be healthy.
    func loseAndRepairIndex(of partitions: [TopicPartition], using admin: SimulatedAdmin) {
        var stored: [StoredSegment] = []
        restartWithEmptyMetadataTopic(using: admin) {
            stored = readBucket()
            invariants.allowLeaksOfExistingSegments(and: store.pendingLateWrites)
        }
        cluster.wait(0...1_500)
        for partition in partitions {
            guard let key = cluster.checker.key(of: partition), let leader = inSync(partition).last
            else { continue }
            // The restart above has emptied the remote log metadata. Restore the metadata of two kinds of remote
            // segments:
            // - Segments that are marked as deleted in the bucket, so that the cluster completes their deletion.
            // - Segments that start below the first offset of the leader's local log.
            //
            // Skip all other segments. The leader still has their records locally, and will upload the records again.
            let localStart = localStart(of: partition, on: leader)
            let changes = stored.filter { listed, metadata in
                listed.name.topicID == key.topicID.uuid && listed.name.partition == key.partition
                    && (listed.isDeleted || metadata.startOffset < localStart)
            }.flatMap {
                RemoteLogEvent.Change.indexing($0.metadata, isDeleted: $0.listed.isDeleted)
            }
            append(changes, of: partition.topic, key, using: admin)
        }
        // Give the leader time to upload its local segments again, because the loop above did not add these segments to
        // the remote log metadata. A follower needs the uploads if it has already deleted its own local copy of the
        // records.
        cluster.wait(2_000...3_000)
    }

    private func append(
        _ changes: [RemoteLogEvent.Change], of topic: Identifier, _ key: PartitionKey,
        using admin: SimulatedAdmin
    ) {
        guard !changes.isEmpty else { return }
        let number = Murmur2.partition(
            of: RemoteLogMetadataTopic.partitioningKey(of: key), among: Self.metadataPartitionCount)
        do {
            let values = try changes.map {
                try RemoteLogEvent($0, topic: topic, partition: key)
                    .encoded(by: .none, at: cluster.time.wallTime)
            }
            produce(values[...], to: TopicPartition(.remoteLogMetadataTopic, number), using: admin)
        } catch {
            preconditionFailure("cannot encode the metadata of a remote segment: \(error)")
        }
    }

    /// Returns the remote segments whose manifest object is in the bucket. This method reads a copy of the bucket on a
    /// separate simulated clock, so the cluster's simulated time does not advance.
    private func readBucket() -> [StoredSegment] {
        final class Results: @unchecked Sendable {
            // SAFETY: The whole simulation runs on a single thread.
            var segments: [Int: Result<RemoteSegmentMetadata, RemoteStorageError>] = [:]
        }
        let time = VirtualTime(seed: cluster.seed)
        defer { time.end() }
        let process = SimulatedProcess(host: "operator", time: time)
        let storage = store.copy(in: time).storageManager(
            for: process,
            entropy: SimulatedEntropy(seed: 0))
        let objects = store.keys.map {
            ObjectSummary(
                key: $0, size: Int64(store[$0]?.count ?? 0), modificationTime: time.wallTime)
        }
        let listed = BucketInventory(objects, keys: storage.keys).segments.filter(\.hasManifest)
        let results = Results()
        for (index, segment) in listed.enumerated() {
            storage.readMetadata(of: segment) { results.segments[index] = $0 }
        }
        time.advance(.seconds(1))
        // Omit the incomplete segments that an interrupted deletion has left in the bucket. `martlet tiered-storage
        // repair` omits such segments too.
        return listed.enumerated().compactMap { index, segment in
            guard case .success(let metadata)? = results.segments[index] else { return nil }
            return (segment, metadata)
        }
    }

    /// Appends `values` to a partition in one batch, and waits for the acknowledgement.
    func produce(
        _ values: ArraySlice<SharedBytes>, to partition: TopicPartition, using admin: SimulatedAdmin
    ) {
        guard let leader = inSync(partition).last,
            let key = cluster.checker.key(of: partition)
        else { return cluster.checker.report(.clusterRecovers, "\(partition) has no leader") }
        var batch = RecordBatchBuilder()
        for value in values {
            batch.append(timestamp: cluster.time.wallTime, key: nil, value: value)
        }
        var data = ProduceRequest.PartitionProduceData(index: key.partition)
        do throws(CompressionError) {
            data.records = try batch.finish()
        } catch {
            preconditionFailure("cannot build an uncompressed batch: \(error)")
        }
        var topic = ProduceRequest.TopicProduceData(
            topicID: key.topicID.uuid, partitionData: [data])
        topic.name = partition.topic
        let request = ProduceRequest(acks: -1, timeoutMs: 5_000, topicData: [topic])
        admin.perform("restore \(partition)", request, to: .node(leader.id)) {
            $0.responses.first?.partitionResponses.first?.errorCode ?? .unknownServerError
        }
        cluster.waitUntil("the records are restored") { admin.isIdle }
    }
}

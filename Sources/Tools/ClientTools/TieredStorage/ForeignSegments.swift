internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// Makes this cluster ignore the remote segments of another cluster that previously owned the bucket. This is a step of
/// `martlet tiered-storage take-over` (docs/design/tiered-storage.md).
///
/// After a restart, a leader may find segments in the bucket that the remote log metadata does not list. The leader
/// normally adopts these segments as its own uploads. After a takeover, however, they may come from the other cluster,
/// and may hold different records at the same offsets and leader epochs.
struct ForeignSegments {
    let bucket: Bucket
    let admin: Admin
    let client: ClientConfiguration
    let host: ToolContext

    /// Marks segments from the bucket's previous owner as `foreign` in the remote log metadata, so that this cluster
    /// ignores them. Without the mark, a partition leader could mistake such a segment for its own upload.
    ///
    /// This method marks each segment that meets both conditions:
    /// - The segment is not in the remote log metadata yet.
    /// - The segment's offsets could overlap the leader's local log.
    ///
    /// Call this method only after the previous owner can no longer write to the bucket.
    func record() async throws(ToolFailure) {
        let topics = try await requireSuccess(await admin.listTopics())
        guard topics.contains(where: { $0.name == RemoteLogMetadataTopic.name }) else { return }
        let inventory = BucketInventory(try await bucket.listObjects(), keys: bucket.manager.keys)
        let catalog = try await RemoteLogCatalog.load(client, on: host)
        let repair = IndexRepair(
            admin: admin, client: client, host: host, catalog: catalog, isDryRun: false)
        let topicIDs = Set(topics.map(\.id.uuid))
        let ownUploads = Set(
            catalog.cache.partitions.flatMap { catalog.cache[$0]?.segments.map(\.id) ?? [] })
        let unknown = repair.unindexedSegments(in: inventory).filter { segment in
            let key = PartitionKey(TopicID(segment.name.topicID), segment.name.partition)
            return topicIDs.contains(segment.name.topicID)
                && !ownUploads.contains(segment.name.segmentID)
                && catalog.cache[key]?.condition(of: segment.name.segmentID) != .foreign
        }
        for stored in try await bucket.readTopics(of: unknown) {
            guard let topic = topics.first(where: { $0.id == stored.id }) else { continue }
            let boundary = try await repair.restoreBoundary(of: topic)
            for (number, segments) in stored.partitions(where: { _ in true })
            where topic.partitions.contains(where: { $0.partition == number }) {
                try await record(
                    segments.map(\.metadata), of: topic, number, boundary: boundary, using: repair)
            }
        }
    }

    private func record(
        _ unknown: [RemoteSegmentMetadata], of topic: TopicDescription, _ number: Int32,
        boundary: RestoreBoundary?, using repair: IndexRepair
    ) async throws(ToolFailure) {
        let partition = TopicPartition(topic.name, number)
        let localStart: ListedOffset
        do { localStart = try await repair.offset(.earliestLocal, of: partition) } catch {
            throw .failed(
                "The former owner is fenced, but the take-over is incomplete. The bucket has unknown segments of "
                    + "\(partition), whose leader did not respond: \(error.description) Run martlet explain topic "
                    + "\(topic.name), and run the command again when the partition is available.")
        }
        // Find the remote segments of another cluster that could conflict with this cluster's local log. This cluster
        // could otherwise mistake them for its own uploads later.
        //
        // `unknown` holds the bucket's segments that are missing from this cluster's remote log metadata. Such a
        // segment can conflict if both its last offset and its last leader epoch are at or after the start of the local
        // log.
        let foreign = unknown.filter {
            $0.endOffset >= localStart.offset && $0.lastEpoch >= localStart.leaderEpoch
                && boundary?.excludes($0, of: number, localStart: localStart.offset) != true
        }
        guard let start = foreign.map(\.startOffset).min(), let end = foreign.map(\.endOffset).max()
        else { return }
        try await repair.append(
            foreign.map { SegmentCondition.foreign.change(of: $0.id) }, of: topic.name,
            PartitionKey(topic.id, number))
        host.output.line(
            "\(partition): This cluster keeps its own records, and ignores \(counted(foreign.count, "segment")) of "
                + "another cluster with the offsets \(start.rawValue) to \(end.rawValue). The objects stay in "
                + "the bucket."
        )
    }
}

internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// The step of `martlet tiered-storage take-over` that protects this cluster's records from the segments that the
/// bucket's former owner has uploaded (docs/design/tiered-storage.md).
///
/// If two clusters have both continued a topic from the same remote segments, they can have different records at the
/// same offsets and leader epochs. Without this step, a restarted leader would mistake the other cluster's segments for
/// its own uploads that are missing from the remote log metadata.
struct ForeignSegments {
    let bucket: Bucket
    let admin: Admin
    let client: ClientConfiguration
    let host: ToolContext

    /// Marks the segments that the bucket's former owner has uploaded as foreign in this cluster's remote log metadata.
    /// This cluster then ignores these segments. The former owner must already be fenced.
    ///
    /// The method marks only the segments that are not in the metadata yet and that could replace a leader's local
    /// records.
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
        // Select only the unknown segments that this cluster could mistake for copies of its local records. A segment
        // cannot be mistaken for such a copy if its leader epochs are lower than the epochs of the local records.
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

internal import ClientRuntime
internal import Model
internal import Platform
internal import PrivateMessages
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit
internal import Wire
internal import WireMessages

/// Recreates a topic whose remote segments still exist in a tiered storage bucket (docs/design/tiered-storage.md). The
/// leaders of the new topic's partitions then find these segments and add them to the remote log metadata.
struct TopicAttachment {
    /// The amount by which the recreated topic's first leader epoch exceeds the last leader epoch in the bucket. The
    /// cluster that formerly owned the bucket may still be running and electing leaders. The large gap ensures that the
    /// two clusters do not use the same leader epochs for their new records.
    private static let epochGap: Int32 = 100_000
    private static let indexingTimeout = Duration.minutes(10)
    private static let pollInterval = Duration.milliseconds(200)
    /// The configs of a topic that is recreated from the tiered storage bucket. The topic's original retention is
    /// unknown, because the bucket stores no configs. The new topic therefore gets unlimited retention, which keeps all
    /// recovered records.
    private static let configs = [
        ConfigSetting("remote.storage.enable", "true"), ConfigSetting("cleanup.policy", "delete"),
        ConfigSetting("retention.ms", "-1"), ConfigSetting("retention.bytes", "-1"),
        ConfigSetting("local.retention.ms", "86400000"),
    ]

    let name: Identifier
    let id: TopicID
    /// The offset range of each partition that has segments in the bucket, in ascending order of partition number.
    private(set) var partitions: [(number: Int32, offsets: Range<Offset>)] = []
    /// One message for each range of offsets that is missing between two remote segments.
    private(set) var gaps: [String] = []
    /// The minimum number of partitions with which the topic is recreated. The number is high enough to include every
    /// partition that has objects in the bucket, even a partition whose segments are all unusable.
    var partitionCountMin: Int32 = 1
    private let lastEpoch: LeaderEpoch

    /// Describes a topic from its segments in the bucket.
    ///
    /// - Parameter partitions: The segments of each partition, in ascending order of start offset.
    init(
        name: Identifier, id: TopicID,
        partitions: [(number: Int32, segments: [StoredTopic.Segment])]
    ) {
        (self.name, self.id) = (name, id)
        lastEpoch = partitions.flatMap(\.segments).map(\.metadata.lastEpoch).max() ?? .zero
        for (number, segments) in partitions {
            let runs = StoredTopic.runs(of: segments).map(\.offsets)
            let newest = StoredTopic.newest(among: segments)?.metadata
            guard let start = runs.first?.lowerBound, let newest else { continue }
            self.partitions.append((number, start..<newest.offsets.upperBound))
            gaps += zip(runs, runs.dropFirst()).map {
                "\(name)-\(number): The bucket has no intact segment for the offsets "
                    + "\($0.upperBound.rawValue) to \($1.lowerBound.rawValue - 1)."
            }
        }
    }

    /// One line of output for each partition that has remote segments, with the offset range of these segments.
    var summary: [String] {
        partitions.map {
            "\(name)-\($0.number): offsets \($0.offsets.lowerBound.rawValue) to \($0.offsets.upperBound.rawValue - 1)"
        }
    }

    /// Creates the topic.
    ///
    /// - Parameter partitionCount: The minimum number of partitions. The original topic may have had more partitions
    ///   than the bucket shows, because a partition appears in the bucket only after it has uploaded a segment.
    func create(partitionCount: Int32, replicationFactor: Int16, using admin: Admin)
        async throws(ToolFailure)
    {
        let count = max(
            Int32(clamping: Int(partitions.last?.number ?? 0) + 1), partitionCount,
            partitionCountMin)
        let epoch = Int32(clamping: Int(max(lastEpoch.rawValue, 0)) + Int(Self.epochGap))
        let request = AttachTopicRequest(
            name: name, topicID: id.uuid, leaderEpoch: epoch, numPartitions: count,
            replicationFactor: replicationFactor,
            configs: Self.configs.map { .init(name: $0.name, value: $0.value) })
        try await mapClientError("The topic \(name) was not created: ") { () throws(ClientError) in
            let response = try await admin.sendPrivate(
                request, to: .controller,
                requirement: "Run the command again when all nodes run this version of Martlet.")
            try response.errorCode.check(response.errorMessage)
        }
    }

    /// Waits until the leader of each partition has discovered the partition's remote segments, and has started its
    /// local log after the last of these segments.
    func waitUntilReadable(using admin: Admin) async throws(ToolFailure) {
        let deadline = SystemClock.monotonic() + Self.indexingTimeout
        var waiting = Dictionary(
            uniqueKeysWithValues: partitions.map {
                (TopicPartition(name, $0.number), $0.offsets.upperBound)
            })
        var cause = ""
        while !waiting.isEmpty {
            guard SystemClock.monotonic() < deadline else {
                throw .failed(
                    "The leaders of \(name) have not indexed their segments yet: \(cause) They keep trying. Run "
                        + "martlet doctor for details.")
            }
            guard await pause(for: Self.pollInterval) else { throw .exit(ExitCode.interrupted) }
            let requested = waiting.keys.sorted().map {
                (partition: $0, spec: OffsetSpec.earliestLocal)
            }
            let listed: [(partition: TopicPartition, result: Result<ListedOffset, ClientError>)]
            do { listed = try await admin.listOffsets(requested) } catch {
                cause = error.description
                continue
            }
            for (partition, result) in listed {
                cause = result.error?.description ?? cause
                guard let start = result.value?.offset,
                    let end = waiting.removeValue(forKey: partition),
                    start < end
                else { continue }
                throw .failed(
                    "\(partition) continues at offset \(start.rawValue) instead of \(end.rawValue). Check that the "
                        + "brokers use the bucket of --config. Do not produce to this topic.")
            }
        }
    }
}

public import Model

/// The end offsets and the first leader epoch of a tiered topic that was restored from a backup
/// (docs/design/backup.md).
///
/// The restored topic has the same topic ID as the source topic, and keeps reading the source cluster's remote
/// segments. However, the source cluster may have uploaded more segments after the restore point. The restored cluster
/// uses the `RestoreBoundary` to recognize these newer segments. It leaves them out of its remote log metadata, so it
/// neither serves nor deletes them.
public struct RestoreBoundary: Hashable, Sendable {
    private let topicID: TopicID
    /// The first leader epoch of the restored cluster. All segments of the source cluster have lower epochs.
    private let firstEpoch: LeaderEpoch
    /// The end offset of each partition at the restore point, indexed by partition number.
    private let endOffsets: [Offset]

    public init(topicID: TopicID, firstEpoch: LeaderEpoch, endOffsets: [Offset]) {
        (self.topicID, self.firstEpoch, self.endOffsets) = (topicID, firstEpoch, endOffsets)
    }

    /// Parses a `RestoreBoundary` from the value of a topic config. Returns nil if the value is malformed.
    ///
    /// Also returns nil if the topic ID in the value differs from `topicID`. This happens if a tool has copied the
    /// configs of a restored topic to another topic.
    public init?(parsing text: String, of topicID: TopicID) {
        let fields = text.split(separator: ":")
        guard fields.count == 3, fields[0] == topicID.description, let epoch = Int32(fields[1])
        else { return nil }
        let offsets = fields[2].split(separator: ",").map { Int64($0) }
        guard !offsets.contains(nil) else { return nil }
        self.init(
            topicID: topicID, firstEpoch: LeaderEpoch(epoch),
            endOffsets: offsets.compactMap { $0.map { Offset($0) } })
    }

    /// The text form of this value, which is stored in a topic config. The format is `topic ID:epoch:offset,offset,…`,
    /// with one end offset for each partition.
    public var text: String {
        let offsets = endOffsets.map { String($0.rawValue) }.joined(separator: ",")
        return "\(topicID.description):\(firstEpoch.rawValue):\(offsets)"
    }

    /// Returns the end offset of a partition at the restore point. The result is zero for a partition that was added
    /// after the restore.
    public func endOffset(of partition: Int32) -> Offset {
        endOffsets.indices.contains(Int(partition)) ? endOffsets[Int(partition)] : .zero
    }

    /// Returns true if `segment` was uploaded by the cluster that was backed up, rather than by the restored cluster.
    public func isOfSource(_ segment: RemoteSegmentMetadata) -> Bool {
        segment.lastEpoch < firstEpoch
    }

    /// Returns true if a cluster that was restored from a backup must leave `segment` out of its remote log metadata.
    /// This applies only to segments that the original cluster uploaded, in two cases:
    ///
    /// - The segment has records after the restore point.
    /// - The segment overlaps the replica's local log. Adding the segment would let the replica delete its local copy
    ///   of the records. That is unsafe, because the original cluster can still delete the remote segment.
    ///
    /// - Parameter localStart: The start of the replica's local log, or nil if the replica has lost its log.
    public func excludes(
        _ segment: RemoteSegmentMetadata, of partition: Int32, localStart: Offset? = nil
    ) -> Bool {
        let end = endOffset(of: partition)
        return isOfSource(segment) && segment.endOffset >= min(end, localStart ?? end)
    }
}

public import Model

/// The point at which a tiered topic was restored from a backup. The restored topic keeps using the remote segments of
/// its source cluster up to that point (docs/design/backup.md).
///
/// The restored topic has the ID of the source topic, so both topics use the same object keys. This value identifies
/// the source cluster's segments that have records after the restore point. The restored cluster never adds these
/// segments to its remote log metadata, so it neither serves nor deletes them.
public struct RestoreBoundary: Hashable, Sendable {
    private let topicID: TopicID
    /// The first leader epoch of the restored cluster. All segments of the source cluster have lower epochs.
    private let firstEpoch: LeaderEpoch
    /// The end offset of each partition at the restore point, indexed by partition number.
    private let endOffsets: [Offset]

    public init(topicID: TopicID, firstEpoch: LeaderEpoch, endOffsets: [Offset]) {
        (self.topicID, self.firstEpoch, self.endOffsets) = (topicID, firstEpoch, endOffsets)
    }

    /// Parses the topic config value that stores a restore boundary. Returns nil if the value is malformed, or if it
    /// names a topic ID other than `topicID`. The IDs differ if a tool has copied the configs of a restored topic to
    /// another topic.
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

    /// The restore boundary as the value of a topic config, in the form `topic ID:epoch:offset,offset,…`.
    public var text: String {
        let offsets = endOffsets.map { String($0.rawValue) }.joined(separator: ",")
        return "\(topicID.description):\(firstEpoch.rawValue):\(offsets)"
    }

    /// Returns the end offset of a partition at the restore point. The result is zero for a partition that was added
    /// after the restore.
    public func endOffset(of partition: Int32) -> Offset {
        endOffsets.indices.contains(Int(partition)) ? endOffsets[Int(partition)] : .zero
    }

    /// Returns true if `segment` was uploaded by the source cluster.
    public func isOfSource(_ segment: RemoteSegmentMetadata) -> Bool {
        segment.lastEpoch < firstEpoch
    }

    /// Returns true if the restored cluster must not add a segment from the bucket to its remote log metadata.
    ///
    /// - Parameter localStart: The start of the replica's local log, or nil if the replica has lost its log. A segment
    ///   of the source cluster is excluded if it overlaps the local log. The replica would otherwise delete its local
    ///   records and rely on an object that the source cluster can delete.
    public func excludes(
        _ segment: RemoteSegmentMetadata, of partition: Int32, localStart: Offset? = nil
    ) -> Bool {
        let end = endOffset(of: partition)
        return isOfSource(segment) && segment.endOffset >= min(end, localStart ?? end)
    }
}

/// The phase of an attempt to undelete a topic. An attempt moves from `restoring` to `restored` or to `failed`.
public enum RestorePhase: Int8, Sendable {
    /// The brokers are putting the logs in place. The topic does not exist yet, but its name is reserved.
    case restoring = 1
    /// The controller has created the topic.
    case restored = 2
    /// The attempt has failed, and the topic is still deleted.
    case failed = 3
}

extension DeletedTopicRestore {
    /// The phase of the attempt. An unknown code counts as a failed attempt.
    public var phase: RestorePhase {
        get { RestorePhase(rawValue: phaseCode) ?? .failed }
        set { phaseCode = newValue.rawValue }
    }
}

extension DeletedTopicListing {
    /// The phase of the latest undeletion attempt, or nil if there was no attempt.
    public var phase: RestorePhase? { RestorePhase(rawValue: phaseCode) }
}

extension DeletedTopicReport.PartitionCopy {
    /// The end offset of a copy that the broker has released or lost.
    public static let gone: Int64 = -1
    /// The end offset of a copy that the broker cannot read at present, for example in an offline log directory.
    public static let unavailable: Int64 = -2
}

extension DeletedTopicReport.TopicCopies {
    /// Returns this report combined with the broker's previous report about the same topic.
    ///
    /// A broker cannot distinguish a log that never had a record, and therefore has no files, from a log whose files
    /// have disappeared. The previous report makes that distinction, and preserves the high watermark of a lost copy.
    public func merged(with previous: Self?) -> Self {
        guard let previous else { return self }
        let known = Dictionary(previous.partitions.map { ($0.index, $0) }) { first, _ in first }
        var merged = self
        for (position, copy) in partitions.enumerated() {
            guard let earlier = known[copy.index] else { continue }
            merged.partitions[position].highWatermark = max(
                copy.highWatermark, earlier.highWatermark)
            if copy.endOffset == 0, earlier.endOffset != 0,
                earlier.endOffset != DeletedTopicReport.PartitionCopy.unavailable
            {
                merged.partitions[position].endOffset = DeletedTopicReport.PartitionCopy.gone
            }
        }
        return merged
    }
}

extension DeletedTopicLayout: ExtensionMessage {}
extension DeletedTopicRestore: ExtensionMessage {}
extension DeletedTopicReport: ExtensionMessage {}

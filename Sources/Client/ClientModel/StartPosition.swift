public import Model

/// The position at which a consumer starts or resumes reading a partition.
public enum StartPosition: Hashable, Sendable {
    case offset(Offset)
    /// An offset that was stored together with the ID of its topic. If the topic has another ID now, the consumer
    /// handles it as a recreated topic.
    case offsetInTopic(Offset, TopicID)
    case reset(OffsetReset)
    /// The consumer's current position. If it has none, `auto.offset.reset` applies.
    case current
}

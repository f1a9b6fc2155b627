internal import ClientRuntime
internal import Model

/// The position of a record that the broker has acknowledged.
public struct RecordMetadata: Hashable, Sendable {
    /// The name of the topic.
    public let topic: String
    /// The partition to which the record was written.
    public let partition: Int32
    /// The record's offset, or nil if the broker did not return it, as with `acks=0`.
    public let offset: Int64?
    /// The broker's append time in milliseconds since the Unix epoch, if the topic uses `LogAppendTime`.
    public let appendTime: Int64?

    init(_ metadata: ClientModel.RecordMetadata) {
        topic = metadata.partition.topic.text
        partition = metadata.partition.partition
        offset = metadata.offset == .none ? nil : metadata.offset.rawValue
        appendTime = metadata.appendTime == .none ? nil : metadata.appendTime.rawValue
    }
}

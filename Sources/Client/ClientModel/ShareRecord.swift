public import Model

/// A record that this share consumer has acquired. The consumer holds it until it is acknowledged or its acquisition
/// lock expires.
public struct ShareRecord: Hashable, Sendable {
    public let record: ConsumerRecord
    /// The number of times the record has been delivered, including this delivery.
    public let deliveryCount: Int16

    public init(_ record: ConsumerRecord, deliveryCount: Int16) {
        self.record = record
        self.deliveryCount = deliveryCount
    }
}

/// The type of an acknowledgement. Raw values are the values in the wire protocol.
public enum AcknowledgeType: Int8, Hashable, Sendable, CaseIterable {
    /// The record was processed successfully.
    case accept = 1
    /// The record becomes available for redelivery to any member.
    case release = 2
    /// The record cannot be processed and is never redelivered.
    case reject = 3
    /// The acquisition lock is renewed, and `poll` returns the record again (KIP-1222).
    case renew = 4
}

/// The result of sending acknowledgements for one partition.
public struct AcknowledgementOutcome: Hashable, Sendable {
    public let partition: TopicPartition
    /// The acknowledged offset ranges in ascending order. Each range has a single acknowledgement type.
    public let ranges: [AcknowledgedRange]
    /// The error, or nil on success. After a failure the records may be redelivered to any member.
    public let failure: ClientError?

    package init(partition: TopicPartition, ranges: [AcknowledgedRange], failure: ClientError?) {
        (self.partition, self.ranges, self.failure) = (partition, ranges, failure)
    }
}

/// A range of consecutive offsets with the same acknowledgement type.
public struct AcknowledgedRange: Hashable, Sendable {
    public let offsets: ClosedRange<Offset>
    public let type: AcknowledgeType

    package init(offsets: ClosedRange<Offset>, type: AcknowledgeType) {
        (self.offsets, self.type) = (offsets, type)
    }
}

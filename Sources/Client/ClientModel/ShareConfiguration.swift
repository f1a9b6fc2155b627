public import Model

/// The settings of a share consumer (KIP-932). Names in brackets are the corresponding Kafka consumer properties.
public struct ShareConfiguration: Hashable, Sendable {
    /// The way in which delivered records are acknowledged [`share.acknowledgement.mode`].
    public enum AcknowledgementMode: String, Hashable, Sendable {
        /// The next poll or commit accepts all delivered records.
        case implicit
        /// The application must acknowledge each record before it polls again.
        case explicit
    }

    /// The way in which a leader limits the records acquired by one fetch [`share.acquire.mode`] (KIP-1206).
    public enum AcquireMode: Int8, Hashable, Sendable {
        /// The leader acquires whole batches, even if that exceeds the requested record count.
        case batchOptimized = 0
        /// The leader never exceeds the requested record count.
        case recordLimit = 1
    }

    /// The ID of the share group [`group.id`].
    public var groupID: Identifier
    public var acknowledgementMode: AcknowledgementMode = .implicit
    public var acquireMode: AcquireMode = .batchOptimized
    /// The maximum number of records that one poll returns [`max.poll.records`].
    public var maxPollRecords: Int = 500
    /// The number of bytes a leader accumulates before it responds to a fetch [`fetch.min.bytes`].
    public var minBytes: Int = 1
    /// The maximum time a leader waits for `minBytes` to accumulate [`fetch.max.wait.ms`].
    public var maxWait: Duration = .milliseconds(500)
    /// The maximum number of bytes in a fetch response [`fetch.max.bytes`].
    public var maxBytes: Int = 50 << 20
    /// Whether batches are checked against their checksum [`check.crcs`].
    public var checksCRC: Bool = true
    /// Whether a metadata request for an unknown topic may create the topic [`allow.auto.create.topics`].
    public var allowsAutoTopicCreation: Bool = true
    /// The client's rack [`client.rack`].
    public var rack: Identifier = ""
    /// The maximum time between two polls before the consumer leaves the group [`max.poll.interval.ms`].
    public var maxPollInterval: Duration = .minutes(5)
    /// How long `close` waits to send the final acknowledgements and leave the group.
    public var closeTimeout: Duration = .seconds(30)

    public init(groupID: Identifier) { self.groupID = groupID }
}

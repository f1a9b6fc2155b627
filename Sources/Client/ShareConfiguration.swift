public import Model

/// How a share consumer reads (KIP-932). Names in brackets are Kafka's.
public struct ShareConfiguration: Hashable, Sendable {
    /// Who says what became of records [`share.acknowledgement.mode`].
    public enum AcknowledgementMode: String, Hashable, Sendable {
        /// Asking for more, or committing, accepts all that was handed out.
        case implicit
        /// The application, record by record, before it asks for more.
        case explicit
    }

    /// How many records a leader gives at once [`share.acquire.mode`] (KIP-1206).
    public enum AcquireMode: Int8, Hashable, Sendable {
        /// Whole batches, even if they have more records than asked for.
        case batchOptimized = 0
        /// No more than asked for.
        case recordLimit = 1
    }

    /// [`group.id`]
    public var groupID: Identifier
    public var acknowledgementMode: AcknowledgementMode = .implicit
    public var acquireMode: AcquireMode = .batchOptimized
    /// Most records of one poll [`max.poll.records`].
    public var maxPollRecords: Int = 500
    /// A leader waits until it has so much [`fetch.min.bytes`]
    public var minBytes: Int = 1
    /// or so long [`fetch.max.wait.ms`].
    public var maxWait: Duration = .milliseconds(500)
    /// Most bytes of one answer [`fetch.max.bytes`].
    public var maxBytes: Int = 50 << 20
    /// Whether batches are checked against their checksum [`check.crcs`].
    public var checksCRC: Bool = true
    /// Whether asking for an unknown topic makes it [`allow.auto.create.topics`].
    public var createsTopics: Bool = true
    /// Where this client runs [`client.rack`].
    public var rack: Identifier = ""
    /// How long the application may be busy between two polls before the group goes on without it
    /// [`max.poll.interval.ms`].
    public var maxPollInterval: Duration = .minutes(5)
    /// How long `close` waits for the last acknowledgements and the goodbye.
    public var closeTimeout: Duration = .seconds(30)

    public init(groupID: Identifier) { self.groupID = groupID }
}

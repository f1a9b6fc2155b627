public import InternalRecords
public import Model

/// The cluster metadata at one offset of the metadata log. Kafka's class has the same name.
///
/// The image is a value type. A copy takes constant time, and an update copies only the affected nodes (see
/// `PersistentMap`). The controller can therefore keep an uncommitted image alongside the committed one, and each event
/// loop can keep its latest image for as long as it needs.
///
/// Only `apply` changes an image. The same records produce the same image on every node, and `snapshot` returns records
/// that reproduce it.
public struct MetadataImage: Equatable, Sendable {
    /// The image's maps, boxed in a one-element array so that copying the image retains only one reference. Without the
    /// box, a copy would retain three references per map, and event loops would contend on the reference counts.
    private var tables = [Tables()]

    private struct Tables: Equatable, Sendable {
        var topics = PersistentMap<TopicID, TopicImage>()
        var topicIDs = PersistentMap<Identifier, TopicID>()
        var brokers = PersistentMap<BrokerID, BrokerRegistration>()
        var controllers = PersistentMap<BrokerID, ControllerRegistration>()
        var configs = PersistentMap<ConfigResource, PersistentMap<String, String>>()
        var features = PersistentMap<String, Int16>()
        var nextProducerID = ProducerID(0)
        var accessControl = PersistentMap<UUID, AccessControlEntryRecord>()
        var scramCredentials = PersistentMap<ScramCredentialKey, UserScramCredentialRecord>()
        var quotas = PersistentMap<QuotaEntity, PersistentMap<String, Double>>()
        var delegationTokens = PersistentMap<Identifier, DelegationTokenRecord>()
        var position = MetadataPosition.start
        // The following values are derived from the maps. `apply` updates them with each record.
        var aclIndex = AclIndex()
        var collidableNames = TopicNameCollisionIndex()
        var partitionCounts = PartitionCounts()
    }

    /// Creates an empty image.
    public init() {}

    /// Sets the log position of the image. The log's reader must call this, because records do not carry their offsets.
    public mutating func advance(to position: MetadataPosition) { self.position = position }

    public internal(set) var topics: PersistentMap<TopicID, TopicImage> {
        get { tables[0].topics }
        _modify { yield &tables[0].topics }
    }
    public internal(set) var topicIDs: PersistentMap<Identifier, TopicID> {
        get { tables[0].topicIDs }
        _modify { yield &tables[0].topicIDs }
    }
    public internal(set) var brokers: PersistentMap<BrokerID, BrokerRegistration> {
        get { tables[0].brokers }
        _modify { yield &tables[0].brokers }
    }
    public internal(set) var controllers: PersistentMap<BrokerID, ControllerRegistration> {
        get { tables[0].controllers }
        _modify { yield &tables[0].controllers }
    }
    /// The dynamic configs, keyed by resource and then by config name.
    public internal(set) var configs: PersistentMap<ConfigResource, PersistentMap<String, String>> {
        get { tables[0].configs }
        _modify { yield &tables[0].configs }
    }
    /// The finalized level of each feature. A feature at level 0 is not listed.
    public internal(set) var features: PersistentMap<String, Int16> {
        get { tables[0].features }
        _modify { yield &tables[0].features }
    }
    /// First id of the next block of producer ids.
    public internal(set) var nextProducerID: ProducerID {
        get { tables[0].nextProducerID }
        _modify { yield &tables[0].nextProducerID }
    }
    public internal(set) var accessControl: PersistentMap<UUID, AccessControlEntryRecord> {
        get { tables[0].accessControl }
        _modify { yield &tables[0].accessControl }
    }
    public internal(set) var scramCredentials:
        PersistentMap<ScramCredentialKey, UserScramCredentialRecord>
    {
        get { tables[0].scramCredentials }
        _modify { yield &tables[0].scramCredentials }
    }
    public internal(set) var quotas: PersistentMap<QuotaEntity, PersistentMap<String, Double>> {
        get { tables[0].quotas }
        _modify { yield &tables[0].quotas }
    }
    public internal(set) var delegationTokens: PersistentMap<Identifier, DelegationTokenRecord> {
        get { tables[0].delegationTokens }
        _modify { yield &tables[0].delegationTokens }
    }
    var aclIndex: AclIndex {
        get { tables[0].aclIndex }
        _modify { yield &tables[0].aclIndex }
    }
    var collidableNames: TopicNameCollisionIndex {
        get { tables[0].collidableNames }
        _modify { yield &tables[0].collidableNames }
    }
    public internal(set) var partitionCounts: PartitionCounts {
        get { tables[0].partitionCounts }
        _modify { yield &tables[0].partitionCounts }
    }
    /// The position up to which the log has been applied.
    public internal(set) var position: MetadataPosition {
        get { tables[0].position }
        _modify { yield &tables[0].position }
    }
}

/// A point in the metadata log between two batches.
public struct MetadataPosition: Hashable, Sendable {
    /// The offset of the last applied metadata record, or -1 if none has been applied.
    public let lastOffset: Offset
    /// The Raft term (leader epoch) of the record at `lastOffset`.
    public let term: Term
    /// The append time of the batch that contains `lastOffset`.
    public let timestamp: Timestamp

    public init(lastOffset: Offset, term: Term, timestamp: Timestamp) {
        self.lastOffset = lastOffset
        self.term = term
        self.timestamp = timestamp
    }

    /// The position before the first record of the metadata log.
    public static let start = MetadataPosition(lastOffset: .none, term: .zero, timestamp: .none)
}

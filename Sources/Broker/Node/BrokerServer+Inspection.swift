internal import Controller
internal import LogStorage
public import Metadata
public import Model
public import Ports
internal import Raft
internal import Replication

/// What a node believes about the metadata quorum.
public struct QuorumFacts: Equatable, Sendable {
    public let term: Term
    public let isLeader: Bool
    /// Nil until a leader told.
    public let highWatermark: Offset?
    /// The leader of the term, itself included, if it is known.
    public let leader: BrokerID?
    /// Whom it voted for in the term; not told by a leader.
    public let voted: BrokerID?
    /// Where the set of voters in force stands in the log; `.none` if it does not.
    public let votersOffset: Offset
    public let logEnd: Offset
    /// The time that the replica currently adds to its configured timeouts.
    public let timeoutExtension: Duration

    public init(
        term: Term, isLeader: Bool, highWatermark: Offset?, leader: BrokerID? = nil,
        voted: BrokerID? = nil, votersOffset: Offset = .none, logEnd: Offset = Offset(.max),
        timeoutExtension: Duration = .zero
    ) {
        self.term = term
        self.isLeader = isLeader
        self.highWatermark = highWatermark
        self.leader = leader
        self.voted = voted
        self.votersOffset = votersOffset
        self.logEnd = logEnd
        self.timeoutExtension = timeoutExtension
    }
}

/// What a node believes about one of its replicas.
public struct ReplicaFacts: Equatable, Sendable {
    public let key: PartitionKey
    public let partition: TopicPartition
    public let isLeader: Bool
    public let leaderEpoch: LeaderEpoch
    /// Of the state it acts on.
    public let partitionEpoch: PartitionEpoch
    /// Whom the leader counts on; empty of a follower.
    public let inSyncReplicas: [BrokerID]
    public let logEndOffset: Offset
    public let highWatermark: Offset
    /// The topic asks for a sync before an acknowledgement.
    public let flushesBeforeAck: Bool
    /// The log is compacted.
    public let isCompacted: Bool
    /// In which of the node's directories it lies.
    public let directory: String
    /// Where the newest epoch begins that the log knows of.
    public let newestEpochStart: Offset?
    public let logStartOffset: Offset
    /// Everything below was compacted.
    public let cleanedUpTo: Offset

    public init(
        key: PartitionKey, partition: TopicPartition, isLeader: Bool, leaderEpoch: LeaderEpoch,
        partitionEpoch: PartitionEpoch, inSyncReplicas: [BrokerID], logEndOffset: Offset,
        highWatermark: Offset, flushesBeforeAck: Bool = true, isCompacted: Bool = false,
        directory: String, newestEpochStart: Offset? = nil, logStartOffset: Offset = .zero,
        cleanedUpTo: Offset = .zero
    ) {
        self.key = key
        self.partition = partition
        self.isLeader = isLeader
        self.leaderEpoch = leaderEpoch
        self.partitionEpoch = partitionEpoch
        self.inSyncReplicas = inSyncReplicas
        self.logEndOffset = logEndOffset
        self.highWatermark = highWatermark
        self.flushesBeforeAck = flushesBeforeAck
        self.isCompacted = isCompacted
        self.directory = directory
        self.newestEpochStart = newestEpochStart
        self.logStartOffset = logStartOffset
        self.cleanedUpTo = cleanedUpTo
    }
}

/// What tells quickly that a replica's facts are others than before: numbers alone, with nothing to be counted.
public struct ReplicaGlance: Equatable, Sendable {
    fileprivate let key: PartitionKey
    public let isLeader: Bool
    fileprivate let leaderEpoch: LeaderEpoch
    /// The ISR changes with it.
    fileprivate let partitionEpoch: PartitionEpoch
    fileprivate let logEndOffset: Offset
    fileprivate let highWatermark: Offset
    fileprivate let newestEpochStart: Offset?
    fileprivate let logStartOffset: Offset
    fileprivate let cleanedUpTo: Offset
    fileprivate let flushesBeforeAck: Bool
    fileprivate let isCompacted: Bool
    fileprivate let directory: ObjectIdentifier
}

/// What a loop of a broker goes by when it answers for what it leads.
public struct StandingFacts: Sendable {
    /// The registration it runs under.
    public let epoch: BrokerEpoch
    public let hasLease: Bool
    /// The last offset of the metadata it goes by.
    public let metadataOffset: Offset
    /// A log directory was given up.
    public let hasOfflineDirectory: Bool
}

/// For those who check from outside that the cluster keeps its promises.
extension BrokerServer {
    /// The quorum. Only on the metadata loop.
    public var quorumFacts: QuorumFacts {
        cluster.take().quorum.look { raft in
            let election = raft.electionState
            return QuorumFacts(
                term: raft.term, isLeader: raft.isLeader, highWatermark: raft.highWatermark,
                leader: election.leader, voted: election.voted?.id,
                votersOffset: raft.log.voters.latestOffset, logEnd: raft.log.end,
                timeoutExtension: raft.timeoutExtension)
        }
    }

    /// The voters in force. Only on the metadata loop.
    public var quorumVoters: [ReplicaKey] {
        cluster.take().quorum.raft.voters.voters.map(\.key)
    }

    /// The metadata as last published to the loops, all of it committed. Only on the metadata loop.
    public var metadataImage: MetadataImage { cluster.take().publisher.image }

    /// Up to where metadata was replayed, for those who look often. Only on the metadata loop.
    public var metadataOffset: Offset { cluster.take().publisher.replayedOffset }

    /// What was wrong with the last decision that the controller took back after its own check; nil if it never did.
    /// Only on the metadata loop.
    public var wrongDecision: String? { cluster.take().controller?.wrongDecision?.message }

    /// What `loop` goes by. Only on that loop.
    public func standingFacts(on loop: any Loop) -> StandingFacts? {
        guard let shard = shards.first(where: { $0.loop === loop })?.take() else { return nil }
        return StandingFacts(
            epoch: shard.brokerEpoch, hasLease: shard.node.lease.isHeld(at: loop.now),
            metadataOffset: shard.image.position.lastOffset,
            hasOfflineDirectory: shard.storage.hasOffline)
    }

    /// The metadata that `loop` goes by. Only on that loop.
    public func standingImage(on loop: any Loop) -> MetadataImage? {
        shards.first { $0.loop === loop }?.take().image
    }

    /// Breaks the circles in which a node's parts hold each other for as long as its process runs, where many nodes
    /// live in one process: what `loop` owns lets go of the rest. Only on that loop, when nothing will happen on it
    /// any more.
    public func letGo(on loop: any Loop) {
        if let shard = shards.first(where: { $0.loop === loop })?.take() {
            shard.peers = []
            shard.cluster = nil
            // What waits there leads back through its request.
            shard.partitions = [:]
            for fetcher in shard.fetchers.values { fetcher.connection = nil }
            shard.fetchers = [:]
            shard.groupCoordinators = [:]
            shard.topicWaits = []
            shard.sessions.processEnded()
            shard.metadataResponder.removeAll()
            shard.clientRefresher.removeAll()
            shard.sessions = FetchSessionCache(slots: 1)
        } else if let listenerShard, listenerShard.loop === loop {
            listenerShard.take().cluster = nil
        } else {
            let link = cluster.take()
            link.failed = nil
            link.checkpointsWanted = nil
            link.serving = nil
        }
    }

    /// Shows the replicas that `loop` owns, in no certain order, each with its facts for those who want them. Only on
    /// that loop.
    public func forEachReplica(
        on loop: any Loop, _ body: (ReplicaGlance, () -> ReplicaFacts) -> Void
    ) {
        guard let shard = shards.first(where: { $0.loop === loop }) else { return }
        for partition in shard.take().partitions.values where !partition.isUnconfirmed {
            body(partition.glance) { partition.facts }
        }
    }
}

extension Partition {
    fileprivate var glance: ReplicaGlance {
        ReplicaGlance(
            key: key, isLeader: leader != nil,
            leaderEpoch: leader?.leaderEpoch ?? follower?.leaderEpoch ?? .none,
            partitionEpoch: leader?.partitionEpoch ?? assigned.partitionEpoch,
            logEndOffset: log.logEndOffset, highWatermark: highWatermark,
            newestEpochStart: log.latestEpochEntry?.startOffset, logStartOffset: log.logStartOffset,
            cleanedUpTo: log.cleanedUpTo, flushesBeforeAck: settings.flushBeforeAck,
            isCompacted: settings.cleaning != nil,
            directory: ObjectIdentifier(directory))
    }

    fileprivate var facts: ReplicaFacts {
        ReplicaFacts(
            key: key, partition: name, isLeader: leader != nil,
            leaderEpoch: leader?.leaderEpoch ?? follower?.leaderEpoch ?? .none,
            partitionEpoch: leader?.partitionEpoch ?? assigned.partitionEpoch,
            inSyncReplicas: leader?.inSyncReplicas ?? [], logEndOffset: log.logEndOffset,
            highWatermark: highWatermark, flushesBeforeAck: settings.flushBeforeAck,
            isCompacted: settings.cleaning != nil, directory: directory.path,
            newestEpochStart: log.latestEpochEntry?.startOffset, logStartOffset: log.logStartOffset,
            cleanedUpTo: log.cleanedUpTo)
    }
}

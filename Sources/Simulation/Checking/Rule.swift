/// What must hold whatever happens, by name: a failed seed tells the first that was broken.
///
/// Numbers in brackets are those of the public models: Q of the quorum, R of replication.
public enum Rule: String, CaseIterable, Sendable {
    // The quorum, from the state of each node after each turn of its metadata loop.
    /// A term has one leader (Q1).
    case oneLeaderPerTerm
    /// A voter votes once in a term, across its lives, itself included: judged by votes that were heard (Q7).
    case oneVotePerTerm
    /// What a voter was heard to vote for it knows in its next life (Q7, Q8).
    case votesAreRemembered
    /// The term on a voter's disk never falls, and a vote there is not forgotten within its term (Q8).
    case termsOnDiskNeverFall
    /// Nobody raises the term before a majority has said that it would vote for it (KIP-996, Q12).
    case candidatesAskFirst
    /// Who was replaced as the leader of the quorum stops leading in time (Q13).
    case oldLeadersStepDown
    /// A node's term and high watermark never fall in one life (Q6, Q8).
    case quorumNeverGoesBack
    /// What is committed is durable on a majority of the voters, the moment it is (Q4).
    case quorumCommitsOnMajority
    /// A leader commits entries of earlier terms only together with one of its own (Q11).
    case quorumCommitsItsTerm
    /// A leader writes a set of voters when the one before is committed, so that their majorities meet (Q10).
    case votersChangeOneByOne
    /// The set of voters in force is one that the log has: what is cut off takes its voters with it (KIP-853).
    case votersAreOfTheLog
    /// Below their high watermarks all metadata logs are the same, byte for byte (Q2, R7).
    case quorumLogsMatch
    /// A new leader of the quorum has everything that was committed before (Q3).
    case quorumLeaderIsComplete

    // The metadata, from the images of the nodes.
    /// Two nodes that have applied the same offset have the same metadata, whether from the log or from a
    /// snapshot (Q14).
    case metadataAgrees
    /// ISR, eligible replicas and leader of each partition are possible together (R1, R10).
    case partitionStatesAreValid
    /// No fenced broker is in an ISR (R10).
    case fencedAreNotInSync
    /// The controller decides nothing that its own check must keep out of the log. That check saves the cluster, and
    /// would hide the mistake from all other rules.
    case decisionsAreSound

    // Partitions, from the state of each replica after each turn of its loop, and from the disks.
    /// Who was fenced and replaced holds no lease, and acknowledges nothing on its own word (`acks=1`).
    case fencedHoldNoLease
    /// A leader epoch of a partition has one leader.
    case oneLeaderPerLeaderEpoch
    /// A leader's high watermark never falls while it leads (Q6).
    case highWatermarkNeverFalls
    /// A leader counts on the ISR that the controller has committed, and no other (R5, R13).
    case isrIsAsCommitted
    /// What a leader commits is durable on every member of the ISR, the moment it is (R2).
    case committedIsDurable
    /// Below their high watermarks all replicas are the same, byte for byte (R6).
    case logsMatch
    /// Only what is committed is given up at the start of a log, and only what retention need not keep or somebody
    /// asked to be deleted: a client, or the coordinator whose log it is.
    case onlyTheOldIsForgotten
    /// Who comes in by a reassignment is in sync when that ends: before, the replicas it relieves are needed.
    case newcomersAreInSync
    /// A broker does not begin a replica anew while one of its directories has the log: a disk that is offline may come
    /// back with all it holds (KIP-858).
    case replicasKeepTheirLogs
    /// A new leader has everything that was below a high watermark before (R4).
    case leaderIsComplete
    /// No epoch of a log begins behind its end: what is cut off takes its epochs with it (KIP-101).
    case epochsAreOfTheLog
    /// What is written below the recovery point of the checkpoint file is on the disk: a recovery takes it at its word.
    /// And nothing above it is compacted.
    case recoveryPointsHold
    /// Every member of the ISR or ELR holds everything that is committed (R2, R3).
    case candidatesAreComplete

    /// A bit that a disk forgot is got back from other replicas, in bounded time.
    case damageIsRepaired
    /// What a disk has damaged is sent to no reader.
    case damageIsNotSent

    // What clients see.
    /// A request that names another leader epoch than the leader's is refused (KIP-320, R13).
    case epochsAreFenced
    /// Where a leader says that a partition ends all is committed, and all is there that was acknowledged before it was
    /// asked (KIP-207).
    case endsAreCurrent
    /// What `acks=all` acknowledged was committed before.
    case acknowledgedIsCommitted
    /// What a reader is given is committed (R9).
    case readsAreCommitted
    /// What was acknowledged is there, at its offset.
    case acknowledgedIsKept
    /// One offset is acknowledged for one record.
    case offsetsAreUnique
    /// Nothing is there that nobody sent.
    case onlyWhatWasSent
    /// No two producers are given one id: the log would take the records of one for repetitions of the other's.
    case producerIDsAreUnique
    /// Records of an idempotent producer are there once, and in the order of sending.
    case onceAndInOrder
    /// A reader's offsets rise, unless what it was to read next has been given up: it then asks where the log begins,
    /// and that may be earlier again at another leader, or after a loss of power. Retention is each replica's own, as
    /// in Kafka.
    case offsetsRise
    /// What was read at an offset is read there again, and never vanishes (R9).
    case readsAreConsistent

    // Groups, from what their members see.
    /// No partition has two owners at once, and who reads it owns it.
    case groupOwnersAreAlone
    /// A new owner begins where the group has committed: never before what was acknowledged, and nothing
    /// is passed over.
    case groupCommitsAreKept
    /// After the last fault the members share all partitions and read everything, in bounded time.
    case groupSettles

    // Transactions, from what their producers were told and a read_committed reader was given.
    /// All records of a transaction that was committed are read, once, and none of one that was aborted.
    case transactionsAreWhole
    /// After the last fault every producer commits again, in bounded time, and all of it is read: nothing hangs.
    case transactionsEnd

    // Share groups, from what their members and the leaders say to each other, and from the group's coordinator.
    /// A record that a member accepted or rejected, and was told so, is given to nobody again.
    case doneIsDone
    /// Nobody is given a record that somebody else has, until the lock on it ends.
    case loansHaveOneHolder
    /// Deliveries of a record are counted while one broker leads, and are never more than allowed.
    case deliveriesAreCounted
    /// Where a share group begins never goes back.
    case shareStartsRise
    /// A share group begins behind a record only if somebody accepted or rejected it, or it was delivered too often.
    case nothingIsPassedOver
    /// After the last fault all records are done with, in bounded time.
    case sharesSettle

    // The run.
    /// After the last fault everything serves again, in bounded time (R12, Q15).
    case comesBack
    /// While all disks or all links are slow, the quorum keeps a leader and every partition accepts writes.
    case slowClusterIsAvailable
    /// Each partition whose leader is cut off from the other nodes, but not from its clients, accepts writes and
    /// delivers them to consumers again within `CutOffLeaderCheck.limit`.
    case cutOffLeadersAreLeft
    /// Nothing spins.
    case ends
    /// A node neither ends by itself nor gives up a log directory while nothing is wrong with its disk.
    case soundNodesRun
}

/// A rule that was broken, and how.
public struct Violation: Hashable, Sendable, CustomStringConvertible {
    public let rule: Rule
    public let cause: String

    public var description: String { "\(rule.rawValue): \(cause)" }
}

/// The rules that were broken, in the order in which that was seen.
final class Violations {
    /// Violations that are kept.
    static let countMax = 20

    private(set) var list: [Violation] = []
    /// Called for each.
    var whenBroken: (Violation) -> Void = { _ in }

    func report(_ rule: Rule, _ cause: String) {
        let violation = Violation(rule: rule, cause: cause)
        guard list.count < Self.countMax, !list.contains(violation) else { return }
        list.append(violation)
        whenBroken(violation)
    }
}

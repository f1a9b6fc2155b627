/// A broker feature that a randomized (swarm) simulation may exercise. The raw value is the name in the simulator's
/// output.
enum Feature: String, CaseIterable, Sendable {
    /// Topics are compacted, and their tombstones and transaction markers expire within a second.
    case compaction
    /// A topic retains a few kilobytes, or nothing.
    case retention
    case deleteRecords
    case transactions
    case consumerGroups
    case shareGroups
    case tiering
    case backup
    /// Another cluster mirrors topics of this cluster.
    case mirrorSource
    /// This cluster mirrors topics of another cluster.
    case mirrorDestination
    /// A topic has `flush.before.ack=false`. If the run has a transaction workload, that workload's topic has this
    /// setting too.
    case unsyncedTopics
    /// A topic is deleted and undeleted.
    case undelete
    /// Partitions move between brokers.
    case reassignment
    /// Replicas move between the log directories of their broker.
    case directoryMoves
    /// Controllers leave and rejoin the voter set.
    case voterChanges
    /// `min.insync.replicas` is 1 instead of 2.
    case minISROne
    /// Topics are created, deleted and expanded, and their configs change. One topic has `acks=0` and `acks=1` writes.
    case topicChanges
    /// Consumers fetch from the replica in their rack (KIP-392).
    case followerFetching
    /// Records span several sectors, so a write can be torn inside a record.
    case largeRecords
    /// Each log directory has a journal. The simulation deliberately uses a small journal, so that its ring buffer
    /// wraps around and fills up during a run.
    case journal
}

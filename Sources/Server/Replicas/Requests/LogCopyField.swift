internal import Model
internal import WireMessages

/// The extension field that a follower adds to a partition in a Fetch request while it rebuilds its log. To
/// rebuild the log, the follower copies the leader's log up to the offset `end` (decision 0350). Apache Kafka ignores
/// the field.
///
/// The field has two effects on the leader:
///
/// - The leader retains its tombstones and transaction markers until the fetch offset reaches `end`.
/// - The leader returns the records below `end` even if they are not committed yet. Waiting for the commit could take
///   forever: if the follower's copy of these records is damaged, the leader may be unable to commit them until the
///   follower has fetched them again.
package struct LogCopyField: Sendable {
    let follower: BrokerID
    /// The offset up to which the follower copies the leader's log.
    let end: Offset

    init(follower: BrokerID, end: Offset) { (self.follower, self.end) = (follower, end) }

    /// Returns nil if `partition` lacks the field.
    init?(in partition: FetchRequest.FetchPartition) {
        guard let copy = partition.logCopy else { return nil }
        (follower, end) = (BrokerID(copy.followerID), Offset(copy.endOffset))
    }

    /// The value for `FetchRequest.FetchPartition.logCopy`.
    var field: FetchRequest.LogCopy {
        .init(followerID: follower.rawValue, endOffset: end.rawValue)
    }
}

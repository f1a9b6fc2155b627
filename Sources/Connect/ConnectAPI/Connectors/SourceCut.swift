/// A position between two transactions of a database, with the end offsets of a capture connector's partitions at that
/// position (docs/design/iceberg.md).
///
/// The records before the end offsets describe exactly the database's state at the position, except in the tables that
/// are unfinished or stale.
package struct SourceCut: Hashable, Sendable {
    /// The name of the capture connector.
    package var connector = ""
    /// An LSN such as `0/16B3748`, or a binlog file and an offset such as `binlog.000007:1532`.
    package var position: String
    /// The time of the last transaction, or of the cut if the stream was idle, in milliseconds since the Unix epoch.
    package var time: Int64
    /// The ID of a verification's request for a tag, if the capture task waits at this position for that request.
    package var requestID: Int64?
    /// The qualified names of the tables that a sink must not commit here, because their records describe no state that
    /// the table has had. For example, a copy has written only some rows. `staleTables` may have the reason.
    package var unfinishedTables: [String] = []
    /// The reason why each stale table's records may differ from its rows.
    package var staleTables: [String: String] = [:]
    /// The stale tables that the connector has stopped, so that their records may end inside a transaction.
    package var stoppedTables: [String] = []
    package var ends: [SinkPartition: Int64] = [:]

    /// The reason in `staleTables` for an **unobserved** table, some of whose changes the database does not log. The
    /// connector notices these changes only later, so the table may differ at any cut.
    package static var unobservedReason: String {
        "The database does not publish all changes of the table, so the table may lag behind the tag."
    }

    package var isRequested: Bool { requestID != nil }

    package init(position: String, time: Int64) { (self.position, self.time) = (position, time) }
}

/// The progress of a sink task towards its **target cuts**, beyond which the worker delivers no record.
package struct CutProgress: Hashable, Sendable {
    /// The target cut of each capture connector that feeds the task. A connector without a cut has no element.
    package var cuts: [SourceCut]
    /// The end offset of each assigned partition that follows cuts.
    package var ends: [SinkPartition: Int64]
    /// The partitions in which the task has not received all records before the end offset.
    package var unreached: Set<SinkPartition>
    /// The subscribed topics that have records before a target cut, but that are not assigned yet.
    package var unassignedTopics: [String]

    package init(
        cuts: [SourceCut], ends: [SinkPartition: Int64], unreached: Set<SinkPartition> = [],
        unassignedTopics: [String] = []
    ) {
        (self.cuts, self.ends) = (cuts, ends)
        (self.unreached, self.unassignedTopics) = (unreached, unassignedTopics)
    }
}

/// The worker's service that delivers the records of capture connectors one cut at a time.
///
/// A partition **follows cuts** if a capture connector of the same Connect cluster writes it. The worker delivers the
/// records of all other partitions as they arrive.
package protocol CutReader: AnyObject {
    func followsCuts(_ partition: SinkPartition) -> Bool

    /// Returns the progress after the records of the current `put`. Returns nil if the worker has more records to
    /// deliver at once, or if no assigned partition follows cuts.
    func progress() throws(ConnectError) -> CutProgress?

    /// Makes the newest cuts the targets.
    func advance()
}

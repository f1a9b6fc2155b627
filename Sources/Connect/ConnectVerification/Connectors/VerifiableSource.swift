package import ConnectAPI

/// A change data capture connector whose tables can be compared with its topics.
package protocol VerifiableSource: SourceConnector {
    /// Connects to the database. The worker calls this method on an instance that it never starts.
    func openCapturedTables() throws(ConnectError) -> any CapturedTableReader
}

/// A source task whose tables can be compared with their topics. The task requests these comparisons through `checks`,
/// and the worker runs them.
package protocol VerifiableSourceTask: SourceTask {
    var checks: TableChecks { get }
}

/// A captured table, as a `CapturedTableReader` describes it.
package struct CapturedTableDescription {
    /// The table's name as it appears in the connector's filters and signals, such as `public.orders`.
    package let name: String
    /// The topic to which the connector addresses the table's change events. Kafka Connect transforms may then route
    /// the events to a different topic.
    package let topic: String
    /// The estimated number of rows, or 0 if the database has no estimate.
    package let estimatedRows: Int64

    package init(name: String, topic: String, estimatedRows: Int64) {
        (self.name, self.topic, self.estimatedRows) = (name, topic, estimatedRows)
    }
}

/// The interface through which a verification reads the tables of a change data capture connector. All methods block,
/// and the interruption of the connector's context cancels them.
package protocol CapturedTableReader: AnyObject {
    /// Returns the tables that the connector captures.
    func tables() throws(ConnectError) -> [CapturedTableDescription]

    /// Returns true if the database user's privileges may hide a captured table from `tables`.
    func mayHideTables() throws(ConnectError) -> Bool

    /// True if a tombstone follows each delete event.
    var writesTombstones: Bool { get }

    /// Returns the reason why the connector omits rows or changes of a table on purpose, or nil if it omits nothing.
    func omission(in table: String) throws(ConnectError) -> InconclusiveCause?

    /// Returns the snapshot event of the table's first row. For an empty table, the event has arbitrary values.
    func sampleEvent(of table: String) throws(ConnectError) -> ConnectRecord

    /// Reads a table with one query, and passes the snapshot event of each row to `receive`. After a failure, the
    /// reader can still read other tables.
    func readRows(of table: String, _ receive: (ConnectRecord) throws -> Void) throws(ConnectError)

    /// Returns true if an ordinary query of the table would have to wait for a lock.
    ///
    /// `readRows` can cause such a wait. It holds a lock on the table, so a DDL statement has to wait. All later
    /// queries of the table then queue up behind the DDL statement.
    func isBlocked(_ table: String) throws(ConnectError) -> Bool

    /// Returns the reason why the events from `readRows` lack values of the table, or nil if the events are complete.
    func missingValuesCause(in table: String) -> String?

    /// Returns true if a value is the placeholder for a value that an update did not change.
    func isPlaceholder(_ value: Value) -> Bool

    /// Remembers the current position of the database's transaction log for `isMarkReached`. That position is after
    /// every change that `readRows` has seen.
    func markLogPosition() throws(ConnectError)

    /// Returns true if the connector's stored offsets have reached the marked position, and no snapshot is running.
    func isMarkReached(by offsets: [SourcePartition: SourceOffset]) throws(ConnectError) -> Bool
}

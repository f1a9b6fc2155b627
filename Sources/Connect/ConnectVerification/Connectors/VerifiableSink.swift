package import ConnectAPI

/// A sink connector whose tables can be compared with its topics.
package protocol VerifiableSink: SinkConnector {
    /// Connects to the database. The worker calls this method on an instance that it never starts.
    func openWrittenTables() throws(ConnectError) -> any WrittenTableReader
}

/// The interface through which a verification reads the tables of a sink connector. The reader changes no table. All
/// methods block, and the interruption of the connector's context cancels them.
package protocol WrittenTableReader: AnyObject {
    /// Returns the changes that the sink makes for these records, in the records' order. The digests describe the
    /// values as the database stores them. The result omits the records that the sink's settings ignore.
    func expectedChanges(for records: [SinkRecord]) throws(ConnectError) -> [ExpectedChange]

    /// Passes each row of a table to `receive`, with the columns that `expectedChanges` has returned for the table.
    /// Throws a data error if the table's key columns are unknown, because no record for the table had a usable key.
    func readRows(of table: String, _ receive: (DigestedRow) throws -> Void) throws(ConnectError)

    /// The warnings about records that the sink's settings ignore.
    var warnings: [String] { get }
}

/// The change that a sink makes to a table for one record.
package struct ExpectedChange {
    package let record: SinkRecord
    package let table: String
    /// The effect of the record, or the reason why the record cannot be compared with the table.
    package var effect: Result<RowEffect, ConnectError>

    package init(record: SinkRecord, table: String, effect: Result<RowEffect, ConnectError>) {
        (self.record, self.table, self.effect) = (record, table, effect)
    }
}

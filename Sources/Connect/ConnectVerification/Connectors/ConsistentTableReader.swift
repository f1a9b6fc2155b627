package import ConnectAPI

/// A reader that can read all tables as of one moment of the database.
package protocol ConsistentTableReader: CapturedTableReader {
    /// Opens a database snapshot, which replaces any earlier one. From then on, `tables` and `readRows` return the
    /// contents of that snapshot. A table is locked only while it is read.
    ///
    /// - Parameter needsPosition: True if the result must have the snapshot's position. In PostgreSQL, the position
    ///   needs a free replication slot for a moment, and a wait for the running transactions.
    func beginSnapshot(needsPosition: Bool) throws(ConnectError) -> DatabaseSnapshot

    /// Returns the open transactions for which a snapshot with a position would wait, each with the ID of its process.
    func blockingTransactions() throws(ConnectError) -> [String: String]
}

/// A snapshot that a `ConsistentTableReader` holds open.
package struct DatabaseSnapshot {
    /// The position in the database's log before which the snapshot has all transactions, and after which it has none.
    /// The text is an LSN, or a binlog file and a position with a colon between them.
    package let position: String?
    /// The name under which other sessions of PostgreSQL can import the snapshot.
    package let exportedName: String?

    package init(position: String?, exportedName: String? = nil) {
        (self.position, self.exportedName) = (position, exportedName)
    }
}

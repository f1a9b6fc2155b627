package import ConnectAPI
package import IcebergFormat

/// An Iceberg catalog, which maps the name of a table to its current metadata.
///
/// A catalog belongs to one thread. Its methods block until they have a result or the task is interrupted. They throw
/// a retriable error for an outage, and no error contains a secret.
package protocol Catalog: AnyObject {
    /// Returns the table with all its snapshots, or nil if the table does not exist.
    func loadTable(_ identifier: TableIdentifier) throws(ConnectError) -> LoadedTable?

    /// Creates a table and its namespace. If another writer has created the table first, returns that writer's table.
    func createTable(_ identifier: TableIdentifier, as definition: TableDefinition)
        throws(ConnectError) -> LoadedTable

    /// Sends a commit once. Throws if the task is interrupted, or if repeating the commit cannot help.
    ///
    /// Even an error does not prove that the commit was not applied, so the caller must keep the commit's files.
    func commit(_ commit: TableCommit, to table: LoadedTable) throws(ConnectError) -> CommitResult

    /// Returns a description of the catalog's address and the table's name, which is stable and contains no secret.
    func identity(of identifier: TableIdentifier) -> String
}

/// A table as a catalog has returned it.
package struct LoadedTable {
    package let identifier: TableIdentifier
    package let metadata: TableMetadata
    /// The location of the metadata file, if the catalog has returned it.
    package let metadataLocation: String?
    package let io: any FileIO
}

/// The result of a commit that the catalog has not rejected permanently.
package enum CommitResult {
    case committed(LoadedTable)
    /// The commit may or may not have been applied. The caller must load the table to find out.
    ///
    /// `cause` is retriable. `isConflict` is true if the catalog has reported a concurrent change, so that the caller
    /// can try again at once. Otherwise the catalog is failing, and the caller should back off.
    case notConfirmed(cause: ConnectError, isConflict: Bool)
}

extension CommitResult {
    static func conflict(_ message: String) -> CommitResult {
        .notConfirmed(cause: ConnectError(.retriable, message), isConflict: true)
    }
}

extension ConnectError {
    static func droppedAtCreation(_ table: TableIdentifier) -> ConnectError {
        ConnectError(.retriable, "The table \(table) was created, but cannot be found.")
    }
}

/// Decides whether the sink owns and maintains a table, given the table's ``Catalog/identity(of:)``.
package typealias OwnershipTest = (TableMetadata, _ identity: String) -> Bool

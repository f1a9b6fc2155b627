internal import ConnectAPI
internal import ConnectDatabase
package import ConnectVerification

extension CaptureSettings {
    /// Returns the reason why these settings omit rows or changes of a table, or nil if they omit nothing.
    ///
    /// - Parameter readsExistingRows: False if `snapshot.mode` omits the rows from before the connector's first start.
    package func omission(in table: TableName, readsExistingRows: Bool) throws -> InconclusiveCause?
    {
        if self[CaptureKeys.skippedOperations].contains(where: ["c", "u", "d"].contains) {
            return .omittedChanges(by: CaptureKeys.skippedOperations.name)
        }
        guard readsExistingRows else { return .omittedRows(by: "snapshot.mode") }
        if snapshotQuery(for: table) != nil {
            return .omittedRows(by: CaptureKeys.snapshotOverrides.name)
        }
        let isRead = try SnapshotRequest(.initial).tables(self).accepts(table.description)
        return isRead ? nil : .omittedRows(by: CaptureKeys.snapshotTables.name)
    }
}

package import ConnectAPI

/// A change data capture connector whose tables can be compared with its topics.
package protocol VerifiableSource: SourceConnector {
    /// Connects to the database. The worker calls this method on an instance that it never starts.
    func openCapturedTables() throws(ConnectError) -> any CapturedTableReader
}

/// A captured table, as a `CapturedTableReader` describes it.
package struct CapturedTableDescription {
    /// The table's name as it appears in the connector's filters and signals, such as `public.orders`.
    package let name: String
    /// The estimated number of rows, or 0 if the database has no estimate.
    package let estimatedRows: Int64

    package init(name: String, estimatedRows: Int64) {
        (self.name, self.estimatedRows) = (name, estimatedRows)
    }
}

/// The interface through which a verification reads the tables of a change data capture connector. All methods block,
/// and the interruption of the connector's context cancels them.
package protocol CapturedTableReader: AnyObject {
    /// Returns the tables that the connector captures.
    func tables() throws(ConnectError) -> [CapturedTableDescription]

    /// Returns the snapshot event of the table's first row. For an empty table, the event has arbitrary values.
    func sampleEvent(of table: String) throws(ConnectError) -> ConnectRecord

    /// Passes the snapshot event of each row to `receive`. The reader may use many transactions.
    ///
    /// - Parameter receive: A function that also receives the row's *locator*, which is a text that identifies the row
    ///   in `requestSnapshot`. The rows arrive in the order of their locators.
    func readRows(
        of table: String, _ receive: (_ event: ConnectRecord, _ locator: String) throws -> Void)
        throws(ConnectError)

    /// Returns the reason why the events from `readRows` lack values of the table, or nil if the events are complete.
    func missingValuesCause(in table: String) -> String?

    /// Returns true if a value is the placeholder for a value that an update did not change.
    func isPlaceholder(_ value: Value) -> Bool

    /// Remembers the change log's current position, which is later than every change that `readRows` has seen.
    func markLogPosition() throws(ConnectError)

    /// Returns true if the connector's stored offsets have reached the marked position, and no snapshot is running.
    func isMarkReached(by offsets: [SourcePartition: SourceOffset]) throws(ConnectError) -> Bool

    /// Throws if the connector's settings do not allow `requestSnapshot`.
    func checkSnapshotsCanBeRequested() throws(ConnectError)

    /// Requests an incremental snapshot that reads at least the selected rows.
    func requestSnapshot(of table: String, rows: RowSelection) throws(ConnectError)
}

/// A set of rows of one table. To limit memory use, a large set keeps only its first row and its last row.
package struct RowSelection {
    private static let locatorsMax = 100

    /// The text that identifies each selected row in a snapshot request, or nil if the set has too many rows to list.
    package var locators: [String]? {
        count <= Self.locatorsMax ? rows.sorted { $0.number < $1.number }.map(\.locator) : nil
    }
    package var firstLocator: String { first.locator }
    package var lastLocator: String { last.locator }

    private var count = 1
    private var rows: [TableRowOrigin]
    private var first: TableRowOrigin
    private var last: TableRowOrigin

    init(_ row: TableRowOrigin) { (rows, first, last) = ([row], row, row) }

    mutating func insert(_ row: TableRowOrigin) {
        count += 1
        if count <= Self.locatorsMax { rows.append(row) }
        if row.number < first.number { first = row }
        if row.number > last.number { last = row }
    }
}

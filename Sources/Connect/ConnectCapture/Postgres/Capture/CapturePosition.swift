internal import ConnectAPI
internal import SQLClient
internal import TextFormats

/// The position up to which the task has returned events. The position is stored in Debezium's offset format, with
/// extra members.
///
/// Transactions arrive in commit order, so the LSNs of changes are ordered only within a transaction. The rows of one
/// COPY share an LSN. The position is therefore the end of the last complete transaction and the progress in the next.
struct CapturePosition: Equatable {
    /// The progress within a transaction whose events the task has returned only in part.
    struct Partial: Equatable {
        var transactionID: UInt32
        /// The LSN of the last returned change.
        var lsn = LSN.zero
        /// The number of returned changes whose LSN is `lsn`.
        var count: Int64 = 0
        /// Debezium's name for the type of the last pgoutput message.
        var messageType = "BEGIN"
    }

    /// The task has returned all transactions that committed before this LSN. The value is nil until the slot exists,
    /// and zero if the stream must start at the slot's confirmed position.
    var commit: LSN?
    var partial: Partial?
    /// The time of the last transaction, in microseconds since 1970.
    var time: Int64 = 0
    /// The snapshots that are running or waiting, in order.
    var snapshots: [SnapshotRequest] = []
    /// False if Debezium stored the offset. Debezium may advance the slot beyond its stored offset.
    var ownsSlotPosition = true

    private static let countKey = "lsn_events"
    private static let snapshotsKey = "snapshot_requests"

    init() {}

    init(_ offset: SourceOffset) throws(ConnectError) {
        let keys = ["lsn", "lsn_proc", "lsn_commit", "txId", Self.countKey]
        if let key = keys.first(where: {
            offset[$0].map { !$0.isNull && ($0.integer ?? -1) < 0 } == true
        }) {
            throw Self.invalidOffsetError("\(key) is not a positive integer")
        }
        ownsSlotPosition = offset[Self.countKey] != nil
        guard ownsSlotPosition || offset["lsn"] != nil else {
            throw Self.invalidOffsetError("it has no field lsn")
        }
        time = offset["ts_usec"]?.integer ?? 0
        let type = offset["messageType"]?.string
        let processed = LSN(offset["lsn_proc"])
        if let processed, let id = offset["txId"]?.integer, type != "COMMIT" {
            // Debezium does not count the changes that share an LSN. Assuming 1 may repeat rows, but loses no row.
            let count = offset[Self.countKey]?.integer ?? (type == "BEGIN" ? 0 : 1)
            partial = Partial(
                transactionID: UInt32(truncatingIfNeeded: id), lsn: count == 0 ? .zero : processed,
                count: count, messageType: type ?? "INSERT")
        }
        // An offset that a user wrote may have only `lsn`.
        let isSnapshot = offset["snapshot"].map { !$0.isNull && $0 != .boolean(false) } ?? false
        commit =
            LSN(offset["lsn_commit"])
            ?? LSN(offset["lsn"]).map { partial != nil || isSnapshot ? .zero : $0 }
        if let text = offset[Self.snapshotsKey]?.string {
            snapshots = try Self.parseSnapshotList(text).map(SnapshotRequest.init(stored:))
        } else if isSnapshot, offset["snapshot"] != .string("BLOCKING"),
            offset["snapshot_completed"] != .boolean(true),
            offset["last_snapshot_record"] != .boolean(true)
        {
            // Debezium does not store the progress of a snapshot, so an unfinished snapshot starts again.
            self = CapturePosition()
            snapshots = [SnapshotRequest(.initial)]
        } else if let text = offset["incremental_snapshot_collections"]?.string {
            snapshots = SnapshotRequest.requests(
                debeziumCollections: try Self.parseSnapshotList(text))
        }
    }

    var offset: SourceOffset {
        var offset: SourceOffset = [
            Self.countKey: .int64(partial?.count ?? 0), "ts_usec": .int64(time),
        ]
        if let commit {
            let processed = partial.flatMap { $0.count > 0 ? $0.lsn : nil } ?? commit
            offset["lsn"] = processed.value
            offset["lsn_proc"] = processed.value
            offset["lsn_commit"] = commit.value
            offset["messageType"] = .string(partial?.messageType ?? "COMMIT")
            offset["txId"] = partial.map { .int64(Int64($0.transactionID)) }
        }
        guard !snapshots.isEmpty else { return offset }
        offset[Self.snapshotsKey] = .string(JSONValue.array(snapshots.map(\.stored)).text())
        if snapshots.contains(where: { $0.kind == .initial }) {
            // With these members, a Debezium worker that takes over starts the snapshot again.
            offset["snapshot"] = .string("INITIAL")
            offset["snapshot_completed"] = .boolean(false)
            offset["last_snapshot_record"] = .boolean(false)
        }
        return offset
    }

    private static func parseSnapshotList(_ text: String) throws(ConnectError) -> [JSONValue] {
        do { return try JSONValue(parsing: text).array ?? [] } catch {
            throw invalidOffsetError("its list of snapshots is \(error)")
        }
    }

    private static func invalidOffsetError(_ reason: String) -> ConnectError {
        ConnectError(
            .fatal, "The connector's offset is invalid, because \(reason).",
            remedy: "Stop the connector and correct or reset its offset.")
    }
}

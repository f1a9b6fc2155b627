internal import ConnectAPI
internal import ConnectCapture
internal import TextFormats

/// The position in the binlog up to which the task has returned events. The position is stored as the source offset, in
/// Debezium's format with additional members (docs/design/capture.md).
struct BinlogPosition: Equatable, SnapshotPosition {
    /// The task's progress in the transaction that follows the position.
    struct PartialTransaction: Equatable {
        /// The transaction's GTID, or its file and position if the server assigns no GTIDs.
        var id: String
        /// The number of row changes that the task has returned, for each table. These numbers do not depend on the
        /// table filters, or on how a server divides the rows into events.
        var rows: [String: Int64] = [:]
    }

    /// Debezium's progress in a transaction, counted from the transaction's BEGIN.
    struct DebeziumProgress: Equatable {
        var begin: BinlogCoordinates
        var events: Int64
        /// The number of rows that Debezium has returned from the event that follows the `events` complete events.
        var rows: Int64
    }

    /// The end of the last complete transaction, or nil before the connector has determined where to start.
    var coordinates: BinlogCoordinates?
    /// The GTIDs of the complete transactions, or nil if the server assigns no GTIDs.
    var gtids: GTIDSet?
    var partial: PartialTransaction?
    /// The time of the last transaction in seconds since 1970, and the ID of the server that has written it.
    var time: Int64 = 0
    var serverID: Int64 = 0
    /// The server to which `coordinates` refer, or nil if Debezium or a user wrote the offset.
    var serverIdentity: String?
    /// The creation time of the binlog file, or 0 if the time is unknown. The time identifies the file, because a
    /// server reuses file names after a reset of its binlog.
    var fileCreated: Int64 = 0
    /// The ID of the latest schema history record that applies at this position, or nil if Debezium or a user wrote the
    /// offset.
    var historyID: Int64?
    /// The snapshots that are running or waiting, in order.
    var snapshots: [SnapshotRequest] = []
    var scope = CaptureScope()
    /// The serialized `TableCheckTracker`, which records which tables are known to match their topics.
    var verifiedTables: String?
    var lossWarnings = LossWarnings()
    /// The progress within a transaction, if Debezium wrote the offset. The progress applies only to the first
    /// transaction, and is not stored again.
    var debeziumProgress: DebeziumProgress?

    init() {}

    init(_ offset: SourceOffset) throws(ConnectError) {
        try offset.checkNonNegativeIntegers([
            "pos", "event", "row", "server_id", "file_created", "history_id",
        ])
        guard let requests = try offset.snapshotRequests() else {
            snapshots = [SnapshotRequest(.initial)]
            return
        }
        snapshots = requests
        guard let file = offset["file"]?.string, let position = offset["pos"]?.integer else {
            throw .invalidOffset(because: "it lacks the field file or pos")
        }
        let start = BinlogCoordinates(file: file, position: position)
        coordinates = start
        if let text = offset["gtids"]?.string {
            gtids = GTIDSet(text)
            guard gtids != nil else { throw .invalidOffset(because: "gtids is not a set of GTIDs") }
        }
        (time, serverID) = (offset["ts_sec"]?.integer ?? 0, offset["server_id"]?.integer ?? 0)
        (serverIdentity, fileCreated) = (
            offset["server_identity"]?.string, offset["file_created"]?.integer ?? 0
        )
        historyID = offset["history_id"]?.integer
        scope = CaptureScope(stored: try offset.json(of: "capture_scope", named: "capture_scope"))
        lossWarnings = try LossWarnings(offset)
        if let id = offset["transaction"]?.string {
            let members =
                try offset.json(of: "transaction_rows", named: "transaction_rows")?.members ?? []
            partial = PartialTransaction(
                id: id,
                rows: Dictionary(members.map { ($0.name, $0.value.number?.int64 ?? 0) }) { $1 })
        } else if let events = offset["event"]?.integer {
            debeziumProgress = DebeziumProgress(
                begin: start, events: events, rows: offset["row"]?.integer ?? 0)
        }
    }

    /// The members of the offset that Debezium reads. This offset omits `event` and `row`, so Debezium would repeat a
    /// partly returned transaction from its start.
    var debeziumOffset: SourceOffset {
        var offset: SourceOffset = ["ts_sec": .int64(time)]
        offset["file"] = coordinates.map { .string($0.file) }
        offset["pos"] = coordinates.map { .int64($0.position) }
        offset["gtids"] = gtids.map { .string($0.description) }
        if serverID != 0 { offset["server_id"] = .int64(serverID) }
        return offset
    }

    var offset: SourceOffset {
        var offset = debeziumOffset
        offset["server_identity"] = serverIdentity.map(Value.string)
        offset["file_created"] = .int64(fileCreated)
        offset["history_id"] = historyID.map(Value.int64)
        offset["capture_scope"] = .string(scope.stored)
        offset[CheckRequester.offsetKey] = verifiedTables.map(Value.string)
        lossWarnings.store(in: &offset)
        if let partial {
            let rows = partial.rows.sorted(by: <).map {
                JSONValue.Member(name: $0.key, value: .integer($0.value))
            }
            offset["transaction"] = .string(partial.id)
            offset["transaction_rows"] = .string(JSONValue.object(rows).text())
        }
        offset.setSnapshotRequests(snapshots)
        return offset
    }
}

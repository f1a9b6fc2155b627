package import ConnectAPI
package import TextFormats

/// The members of an offset that describe snapshots.
extension SourceOffset {
    private static var requestsKey: String { "snapshot_requests" }

    /// True if Debezium stored the offset during a snapshot or with the snapshot's last row.
    package var isFromSnapshot: Bool {
        self["snapshot"].map { !$0.isNull && $0 != .boolean(false) } ?? false
    }

    /// Returns the snapshots that are running or waiting, or nil if Debezium has not finished its initial snapshot.
    /// Such a snapshot must start again, because Debezium does not store its progress.
    package func snapshotRequests() throws(ConnectError) -> [SnapshotRequest]? {
        if let list = try json(of: Self.requestsKey, named: "list of snapshots") {
            return (list.array ?? []).map(SnapshotRequest.init(stored:))
        }
        if isFromSnapshot, self["snapshot"] != .string("BLOCKING"),
            self["snapshot_completed"] != .boolean(true),
            self["last_snapshot_record"] != .boolean(true)
        {
            return nil
        }
        let collections = try json(
            of: "incremental_snapshot_collections", named: "list of snapshots")
        return SnapshotRequest.requests(debeziumCollections: collections?.array ?? [])
    }

    package mutating func setSnapshotRequests(_ requests: [SnapshotRequest]) {
        guard !requests.isEmpty else { return }
        self[Self.requestsKey] = .string(JSONValue.array(requests.map(\.stored)).text())
        if requests.contains(where: { $0.kind == .initial }) {
            // These members make Debezium restart the snapshot if Debezium later resumes from this offset.
            self["snapshot"] = .string("INITIAL")
            self["snapshot_completed"] = .boolean(false)
            self["last_snapshot_record"] = .boolean(false)
        }
    }

    /// Parses a member that holds JSON text. `name` describes the member in the error.
    package func json(of key: String, named name: String) throws(ConnectError) -> JSONValue? {
        guard let text = self[key]?.string else { return nil }
        do { return try JSONValue(parsing: text) } catch {
            throw .invalidOffset(because: "its \(name) is \(error)")
        }
    }

    /// Throws unless each of the given members is missing, null or an integer that is not negative.
    package func checkNonNegativeIntegers(_ keys: [String]) throws(ConnectError) {
        for key in keys where self[key].map({ !$0.isNull && ($0.integer ?? -1) < 0 }) == true {
            throw .invalidOffset(because: "\(key) is negative or is not an integer")
        }
    }
}

extension ConnectError {
    package static func invalidOffset(because reason: String) -> ConnectError {
        ConnectError(
            .fatal, "The connector's offset is invalid, because \(reason).",
            remedy: "Stop the connector and correct or reset its offset.")
    }
}

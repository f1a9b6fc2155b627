internal import TextFormats

/// The existing tables whose rows may have events, because the stream or a snapshot has included these tables.
///
/// The history identifies a table by its OID, so a rename does not affect the history. Its JSON form needs only a few
/// bytes for each table, and therefore fits in an offset even if the entries of the `TableLedger` do not.
struct StreamHistory: Equatable {
    enum Status: Equatable {
        /// The stream included the table at the last check. `rootID` is nil unless the table was a partition.
        case streamed(rootID: UInt32?)
        /// The stream omitted the table at the last check, but the stream or a snapshot has included the table before.
        case unstreamed
        /// The table has left the stream because it was detached from its partition tree. A transaction whose ID is at
        /// least `nextTransactionID` can have written to the table only after the table was detached.
        case detached(nextTransactionID: UInt32)
    }

    /// The state of all tables of the database at one check.
    struct Catalog {
        /// Maps the OID of each partition to the OID of its top-level partitioned table. A table that is not a
        /// partition maps to its own OID.
        var rootIDs: [UInt32: UInt32]
        /// All transactions that had ended when `rootIDs` was read have a lower ID.
        var nextTransactionID: UInt32
    }

    private(set) var statuses: [UInt32: Status] = [:]

    init() {}

    init(stored json: JSONValue?) {
        for member in json?.members ?? [] {
            guard let status = Status(key: member.name) else { continue }
            var id: UInt32 = 0
            for difference in (member.value.string ?? "").split(separator: " ") {
                id &+= UInt32(difference) ?? 0
                statuses[id] = status
            }
        }
    }

    /// A JSON object that lists the OIDs of each status in ascending order, as the differences between neighbours.
    var stored: JSONValue {
        let groups = Dictionary(grouping: statuses) { $0.value.key }
        return .object(
            groups.sorted { $0.key < $1.key }.map { key, group in
                let ids = group.map(\.key).sorted()
                let differences = zip(ids, [0] + ids).map { String($0 - $1) }
                return JSONValue.Member(
                    name: key, value: .string(differences.joined(separator: " ")))
            })
    }

    /// Records which tables the stream includes now, and removes the tables that have been dropped.
    mutating func update(streamedIDs: Set<UInt32>, catalog: Catalog) {
        statuses = statuses.filter { catalog.rootIDs[$0.key] != nil }
        for (id, rootID) in catalog.rootIDs {
            if streamedIDs.contains(id) {
                statuses[id] = .streamed(rootID: rootID == id ? nil : rootID)
            } else if case .streamed(let formerRootID) = statuses[id] {
                let isDetached = formerRootID != nil && formerRootID != rootID
                statuses[id] =
                    isDetached
                    ? .detached(nextTransactionID: catalog.nextTransactionID) : .unstreamed
            }
        }
    }

    /// Records that the rows of a table may have events, even if the stream has never included the table.
    mutating func insert(_ id: UInt32) {
        if statuses[id] == nil { statuses[id] = .unstreamed }
    }

    /// Removes tables from the history, so that the task treats them as tables without any events.
    mutating func remove(_ ids: [UInt32]) {
        for id in ids { statuses[id] = nil }
    }
}

extension StreamHistory.Status {
    /// The name of the status in the stored history.
    fileprivate var key: String {
        switch self {
        case .streamed(let rootID): rootID.map { "streamed:\($0)" } ?? "streamed"
        case .unstreamed: "unstreamed"
        case .detached(let nextTransactionID): "detached:\(nextTransactionID)"
        }
    }

    fileprivate init?(key: String) {
        let parts = key.split(separator: ":")
        switch (parts.first, parts.last.flatMap { UInt32($0) }) {
        case ("streamed", let rootID): self = .streamed(rootID: rootID)
        case ("unstreamed", _): self = .unstreamed
        case ("detached", let id?): self = .detached(nextTransactionID: id)
        default: return nil
        }
    }
}

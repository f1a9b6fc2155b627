internal import TextFormats

/// The evidence about the tables that may have rows without change events, by table name (decision 0291).
///
/// The list keeps the evidence while a table is not captured, so that neither a change of the filters nor a rename
/// hides a loss.
struct AddedTableList: Equatable {
    /// The relation between a name in the list and the captured tables.
    enum Presence: String {
        /// A captured table has the name. Only these entries cause a warning or a failure.
        case captured
        /// The filters exclude the table, or the catalog did not show the table at the last check.
        case uncaptured
        /// The captured table of this name was dropped or renamed. A copy of that table may later take the name.
        case vacated
    }

    struct Entry: Equatable {
        var name: String
        var presence = Presence.captured
        /// An upper bound on the number of rows that have events, up to `countedRowsMax`.
        var insertedRows: Int64 = 0
        /// True if the table is known to have rows without events.
        var isConfirmed = false
    }

    /// The maximum number of entries for captured tables, and also the maximum number of other entries.
    static let entriesMax = 100
    /// The maximum number of rows that the task counts in an added table.
    static let countedRowsMax: Int64 = 10_000

    private(set) var entries: [Entry] = []
    /// True if the list has discarded a captured table because of `entriesMax`.
    private(set) var hasOverflowed = false

    init() {}

    init(stored json: JSONValue?) {
        hasOverflowed = json?["overflowed"]?.bool ?? false
        for member in json?["tables"]?.members ?? [] {
            let count = member.value["inserted"]?.number?.int64 ?? Self.countedRowsMax
            self[member.name] = Entry(
                name: member.name,
                presence: member.value["presence"]?.string.flatMap(Presence.init) ?? .captured,
                insertedRows: min(max(count, 0), Self.countedRowsMax),
                isConfirmed: member.value["confirmed"]?.bool ?? false)
        }
    }

    /// The JSON form for the offset, or nil if the list has nothing to store.
    var stored: JSONValue? {
        guard self != AddedTableList() else { return nil }
        let tables = entries.map { entry in
            let fields = JSONValue(fields: [
                "presence": .string(entry.presence.rawValue),
                "inserted": .integer(entry.insertedRows),
                "confirmed": entry.isConfirmed ? .bool(true) : nil,
            ])
            return JSONValue.Member(name: entry.name, value: fields)
        }
        return JSONValue(fields: [
            "tables": .object(tables), "overflowed": hasOverflowed ? .bool(true) : nil,
        ])
    }

    var captured: [Entry] { entries.filter { $0.presence == .captured } }

    /// The entry for a table name. Beyond `entriesMax`, the list discards the newest entry for a captured table, or the
    /// oldest of the other entries.
    subscript(name: String) -> Entry? {
        get { entries.first { $0.name == name } }
        set {
            guard var entry = newValue else { return entries.removeAll { $0.name == name } }
            entry.name = name
            if let index = entries.firstIndex(where: { $0.name == name }) {
                entries[index] = entry
            } else {
                entries.append(entry)
            }
            let isCaptured = entry.presence == .captured
            let peers = entries.indices.filter { (entries[$0].presence == .captured) == isCaptured }
            guard peers.count > Self.entriesMax else { return }
            entries.remove(at: peers[isCaptured ? Self.entriesMax : 0])
            if isCaptured { hasOverflowed = true }
        }
    }

    /// Stops reporting missing rows for the tables that the connector currently captures. The user has either repaired
    /// the loss or accepted it. The entries of all other tables stay in the list.
    mutating func acceptLosses() {
        entries.removeAll { $0.presence == .captured }
        hasOverflowed = false
    }
}

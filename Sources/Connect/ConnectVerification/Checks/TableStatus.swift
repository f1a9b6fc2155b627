package import TextFormats

/// The verification state of a captured table, as the task's status and the metrics show it.
package struct TableStatus: Equatable, Sendable {
    /// The states in the order in which the status lists their tables.
    package enum State: String, CaseIterable, Sendable {
        case differs = "DIFFERS"
        /// The table cannot be compared with its topic, or the settings prevent the comparison.
        case unverified = "UNVERIFIED"
        case checking = "CHECKING"
        case verified = "VERIFIED"
    }

    package let table: String
    package let state: State
    /// The end of the last completed check, in milliseconds since 1970.
    package let checkedAt: Int64?
    /// The number of differing rows at the last completed check, or nil if that check found no difference.
    package let differingRows: Int64?
    /// The reason for the state `unverified`, or an explanation of the differences.
    package let detail: String?
    /// The warning for the task's status, or nil if the table needs no attention.
    package let warning: String?

    package var json: JSONValue {
        JSONValue(fields: [
            "table": .string(table), "state": .string(state.rawValue),
            "checked_at": checkedAt.map { .integer($0) },
            "differing_rows": differingRows.map { .integer($0) },
            "detail": detail.map(JSONValue.string),
        ])
    }
}

extension TableCheckLedger {
    /// The number of consecutive failed comparisons after which a table counts as unverified.
    private static let failuresMax = 4

    /// Returns the status of each table, with the tables that need attention first.
    ///
    /// - Parameter connector: The connector's name, for the commands that the warnings recommend.
    /// - Parameter runsChecks: False if no background thread performs the requested checks.
    /// - Parameter skipsRowChanges: True if the connector discards some changes, so that no table remains verified.
    package func statuses(connector: String, runsChecks: Bool, skipsRowChanges: Bool = false)
        -> [TableStatus]
    {
        let all = entries.sorted { $0.key < $1.key }.map {
            var entry = $1
            if skipsRowChanges, entry.outcome == .equal {
                entry.outcome = .exempt("The setting skipped.operations omits rows of the table.")
            }
            return Self.status(of: $0, entry: entry, connector: connector, runsChecks: runsChecks)
        }
        return TableStatus.State.allCases.flatMap { state in all.filter { $0.state == state } }
    }

    private static func status(of table: String, entry: Entry, connector: String, runsChecks: Bool)
        -> TableStatus
    {
        var (state, detail, warning) = (TableStatus.State.unverified, String?.none, String?.none)
        let event = entry.suspicion.map { " \($0)." } ?? ""
        switch entry.outcome {
        case .equal where entry.request == nil: state = .verified
        case .equal, nil: detail = "The setting verification.mode is off."
        case .differs(let rows, let mayHaveExpired, let repairObstacle):
            (state, detail) = (.differs, repairObstacle)
            if mayHaveExpired, detail == nil {
                detail =
                    "Kafka has deleted the topic's oldest records, which may explain the differences."
            }
            if detail == nil { detail = entry.suspicion.map { "\($0)." } }
            guard !mayHaveExpired || entry.suspicion != nil else { break }
            warning =
                "The table \(table) differs from its topic in \(rows) \(rows == 1 ? "row" : "rows").\(event) "
                + (repairObstacle
                    ?? "Run martlet connect verify \(connector) --repair, or set verification.mode=repair.")
        case .unverifiable(let cause), .failed(let cause), .exempt(let cause): detail = cause
        }
        if runsChecks, entry.request != nil, entry.failures < failuresMax {
            (state, detail) = (.checking, nil)
        }
        if state == .unverified, entry.suspicion != nil {
            warning =
                "The topic of the table \(table) may be incomplete, and has not been verified.\(event) \(detail ?? "") "
                + "Run martlet connect verify \(connector), or accept the risk with the signal clear-warnings."
        }
        return TableStatus(
            table: table, state: state, checkedAt: entry.checkedAt,
            differingRows: entry.differingRows, detail: detail, warning: warning)
    }
}

package import ConnectAPI
package import Model
package import TextFormats

/// The tables that a sink task has reported, and the form in which the task's status and metrics show them.
package struct SinkTableReport: Sendable {
    /// The maximum number of tables in a task's status, which keeps the status record small.
    package static let listedTablesMax = 100
    /// The maximum number of tables of one task that have metrics.
    package static let measuredTablesMax = 1_000
    /// The maximum number of characters of a table's name and of a failure's cause in the status.
    private static let textLengthMax = 500
    /// The time between two publications of the row counts and the lag.
    private static let refreshInterval = Duration.seconds(1)

    /// The number of offsets in each partition that the task has not received yet, where that number is known.
    package var unreadOffsets: [SinkPartition: Int64] = [:]
    private var tables: [SinkTableStatus] = []
    private var nextRefresh = Instant.zero

    package init() {}

    /// Replaces the tables. Returns true if a commit has succeeded or failed, or if the set of tables has changed. The
    /// worker publishes such a change immediately, because the task may block afterwards.
    package mutating func update(_ reported: [SinkTableStatus]) -> Bool {
        defer { tables = reported }
        return !tables.elementsEqual(reported) {
            $0.name == $1.name && $0.lastCommit == $1.lastCommit
                && $0.commitFailure == $1.commitFailure
        }
    }

    /// Returns true once per refresh interval while the task has tables.
    package mutating func startRefreshIfDue(now: Instant) -> Bool {
        guard !tables.isEmpty, now >= nextRefresh else { return false }
        nextRefresh = now + Self.refreshInterval
        return true
    }

    /// Returns at most `limit` tables. Tables whose commits fail come first, so that a limit does not hide them.
    package func tables(atMost limit: Int) -> [SinkTableStatus] {
        Array((failingTables + tables.filter { $0.commitFailure == nil }).prefix(limit))
    }

    /// Returns the table's uncommitted rows plus the unread offsets of its partitions, or nil while the consumer does
    /// not know the end of one of these partitions.
    package func lag(of table: SinkTableStatus) -> Int64? {
        let unread = table.partitions.compactMap { unreadOffsets[$0] }
        return unread.count == table.partitions.count
            ? unread.reduce(table.uncommittedRows, &+) : nil
    }

    /// The text that marks the task as retrying, or nil if no commit fails.
    package var retryCause: String? {
        let failing = failingTables
        guard let first = failing.first else { return nil }
        let others = failing.count > 1 ? " and \(failing.count - 1) more" : ""
        return "The task cannot commit to the table \(Self.bounded(first.name))\(others)."
    }

    /// One warning for each table whose commits fail.
    package var warnings: [String] {
        tables.compactMap { table in
            table.commitFailure.map {
                "Commits to the table \(table.name) have failed since \(Timestamp($0.since).iso8601). \($0.cause)"
            }
        }
    }

    /// The elements of the status member `sink_tables`. A snapshot ID is a string, because JavaScript rounds large
    /// integers.
    package var json: [JSONValue] {
        tables(atMost: Self.listedTablesMax).map { table in
            let (commit, failure) = (table.lastCommit, table.commitFailure)
            return JSONValue(fields: [
                "table": .string(Self.bounded(table.name)),
                "committed_at": commit.map { .integer($0.time) },
                "snapshot_id": commit.map { .string(String($0.snapshotID)) },
                "commit_duration_ms": commit?.duration.map { .integer($0.inMilliseconds) },
                "uncommitted_rows": .integer(table.uncommittedRows),
                "uncommitted_since": table.uncommittedSince.map { .integer($0) },
                "lag": lag(of: table).map { .integer($0) },
                "failure": failure.map { .string(Self.bounded($0.cause)) },
                "failing_since": failure.map { .integer($0.since) },
            ])
        }
    }

    private var failingTables: [SinkTableStatus] { tables.filter { $0.commitFailure != nil } }

    private static func bounded(_ text: String) -> String { String(text.prefix(textLengthMax)) }
}

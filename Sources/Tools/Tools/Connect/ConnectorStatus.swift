internal import ConnectCore
internal import Model
internal import TextFormats
internal import ToolKit

/// The status of a connector and its tasks, as `GET /connectors/NAME/status` returns it.
struct ConnectorStatus {
    private let response: JSONValue

    init(_ response: JSONValue) { self.response = response }

    /// The maximum number of characters of an error in the list of connectors.
    private static let errorLengthMax = 200

    private var name: String { response["name"]?.string ?? "" }
    private var type: String { response["type"]?.string ?? "unknown" }
    private var connector: JSONValue { response["connector"] ?? .null }
    private var tasks: [JSONValue] { response["tasks"]?.array ?? [] }

    /// The JSON document that the tool prints with `--json`.
    var json: JSONValue {
        func member(_ job: JSONValue, _ name: String) -> JSONValue { job[name] ?? .null }
        let tasks = tasks.map { task in
            let progress = task["progress"].map {
                JSONValue(fields: [
                    "activity": member($0, "activity"), "completed": member($0, "completed"),
                    "total": member($0, "total"),
                ])
            }
            let tables = (task["tables"]?.array ?? []).map {
                JSONValue(fields: [
                    "table": member($0, "table"), "state": member($0, "state"),
                    "checkedAt": member($0, "checked_at"),
                    "differingRows": member($0, "differing_rows"), "detail": member($0, "detail"),
                ])
            }
            return JSONValue(fields: [
                "id": member(task, "id"), "state": member(task, "state"),
                "workerId": member(task, "worker_id"),
                "trace": member(task, "trace"), "retrying": member(task, "retrying"),
                "progress": progress ?? .null, "warnings": task["warnings"] ?? .array([]),
                "tables": .array(tables),
                "sinkTables": .array((task["sink_tables"]?.array ?? []).map(Self.sinkTableJSON)),
            ])
        }
        return JSONValue(fields: [
            "name": .string(name), "type": .string(type), "state": member(connector, "state"),
            "workerId": member(connector, "worker_id"), "trace": member(connector, "trace"),
            "warnings": connector["warnings"] ?? .array([]),
            "tasks": .array(tasks),
        ])
    }

    private static func sinkTableJSON(_ table: JSONValue) -> JSONValue {
        func member(_ name: String) -> JSONValue { table[name] ?? .null }
        return JSONValue(fields: [
            "table": member("table"), "committedAt": member("committed_at"),
            "snapshotId": member("snapshot_id"), "commitDurationMs": member("commit_duration_ms"),
            "uncommittedRows": member("uncommitted_rows"),
            "uncommittedSince": member("uncommitted_since"), "lag": member("lag"),
            "failure": member("failure"), "failingSince": member("failing_since"),
        ])
    }

    /// The displayed states of a task that should be running but makes no progress, with the most severe state first.
    private static let stalledStates = ["FAILED", "RESTARTING", "RETRYING", "UNASSIGNED"]

    /// Returns the state of a connector or task, or `RETRYING` for a running task whose last call has failed.
    private static func displayedState(of job: JSONValue) -> String {
        let state = job["state"]?.string ?? ""
        return state == "RUNNING" && job["retrying"]?.string != nil ? "RETRYING" : state
    }

    /// The connector's state, unless the connector is running and none of its tasks is. The result is then the most
    /// severe state of a task.
    private var overallState: String {
        let (own, states) = (Self.displayedState(of: connector), tasks.map(Self.displayedState))
        guard own == "RUNNING", !states.contains("RUNNING") else { return own }
        return Self.stalledStates.first { states.contains($0) } ?? own
    }

    /// The start of the first error of the connector or its tasks, or an empty array if there is no error.
    private var errorSummary: [String] {
        let errors = ([connector] + tasks).compactMap {
            $0["retrying"]?.string ?? $0["trace"]?.string
        }
        guard var line = errors.first?.split(whereSeparator: \.isNewline).first else { return [] }
        // A trace starts with the name of a Java exception class, which is omitted to save space.
        let firstWord = line.prefix { $0 != " " }
        if firstWord.hasSuffix("Exception:") { line = line.dropFirst(firstWord.count + 1) }
        let ellipsis = line.count > Self.errorLengthMax ? "…" : ""
        return ["error: \(line.prefix(Self.errorLengthMax))\(ellipsis)"]
    }

    /// Returns a table with one row for each connector.
    static func overview(_ statuses: [ConnectorStatus]) -> [String] {
        let rows = statuses.map { status in
            let states = status.tasks.map(displayedState(of:))
            let running = states.count { $0 == "RUNNING" }
            let warned = status.tasks.count { $0["warnings"] != nil }
            let counts =
                stalledStates.map { state in (states.count { $0 == state }, state.lowercased()) }
                + [(warned, warned == 1 ? "task has warnings" : "tasks have warnings")]
            let notes: [String] =
                (status.connector["warnings"] == nil ? [] : ["connector has warnings"])
                + counts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }
                + status.tasks.compactMap(progress(of:)).prefix(1)
            return [
                status.name, status.type, status.overallState,
                "\(running)/\(status.tasks.count)",
                (notes + status.errorSummary).joined(separator: ", "),
            ]
        }
        return TextTable.aligned([["NAME", "TYPE", "STATE", "RUNNING-TASKS", "DETAILS"]] + rows)
    }

    /// A table with one row for the connector and each task, followed by their errors and warnings.
    var details: [String] {
        let jobs =
            [("\(name) (\(type))", connector)]
            + tasks.map { ("task \($0["id"]?.text() ?? "")", $0) }
        let rows = jobs.map { label, job in
            [
                label, Self.displayedState(of: job), job["worker_id"]?.string ?? "",
                Self.progress(of: job) ?? "",
            ]
        }
        let errors = jobs.flatMap { label, job in
            [
                job["trace"]?.string.map { "\n\(label) failed: \($0)" },
                job["retrying"]?.string.map { "\n\(label) is retrying: \($0)" },
            ].compactMap { $0 }
        }
        let warnings = jobs.flatMap { label, job in
            (job["warnings"]?.array ?? []).compactMap(\.string).map {
                "\n\(label) has a warning: \($0)"
            }
        }
        return TextTable.aligned([["NAME", "STATE", "WORKER", "PROGRESS"]] + rows) + tableLines
            + sinkTableLines + errors + warnings
    }

    /// The lines of output that show the commits of each task to each table. The list is empty unless this is a sink
    /// that reports tables.
    private var sinkTableLines: [String] {
        var rows: [[String]] = []
        for task in tasks {
            for table in task["sink_tables"]?.array ?? [] {
                func time(_ name: String) -> String? {
                    table[name]?.number?.int64.map { Timestamp($0).iso8601 }
                }
                let cells: [String?] = [
                    table["table"]?.string, task["id"]?.text(), time("committed_at"),
                    table["snapshot_id"]?.string, table["uncommitted_rows"]?.text(),
                    time("uncommitted_since"), table["lag"]?.text(), time("failing_since"),
                ]
                rows.append(cells.map { $0 ?? "" })
            }
        }
        let header = [
            "TABLE", "TASK", "LAST-COMMIT", "SNAPSHOT", "UNCOMMITTED-ROWS", "UNCOMMITTED-SINCE",
            "LAG", "FAILING-SINCE",
        ]
        return rows.isEmpty ? [] : [""] + TextTable.aligned([header] + rows)
    }

    /// The lines of output that show the latest verification result of each database table. The list is empty unless
    /// this is a change data capture connector.
    private var tableLines: [String] {
        let tables: [JSONValue] = tasks.flatMap { $0["tables"]?.array ?? [] }
        let rows = tables.map { table -> [String] in
            let time: Int64? = table["checked_at"]?.number?.int64
            let cells: [String?] = [
                table["table"]?.string, table["state"]?.string, time.map { Timestamp($0).iso8601 },
                table["differing_rows"]?.text(), table["detail"]?.string,
            ]
            return cells.map { $0 ?? "" }
        }
        let header = ["TABLE", "VERIFICATION", "LAST-CHECK", "DIFFERING-ROWS", "DETAILS"]
        return rows.isEmpty ? [] : [""] + TextTable.aligned([header] + rows)
    }

    /// Returns the text of the member `progress` of a task or a verification, or nil if the member is absent.
    static func progress(of task: JSONValue) -> String? {
        guard let progress = task["progress"], let activity = progress["activity"]?.string,
            let completed = progress["completed"]?.number?.int64
        else { return nil }
        guard completed != 0 else { return activity }
        // The total is an estimate, which the operation can exceed.
        guard let total = progress["total"]?.number?.int64, completed >= 0, total > completed else {
            return "\(activity): \(completed)"
        }
        return
            "\(activity): \(completed) of about \(total) (\(Int(Double(completed) / Double(total) * 100))%)"
    }
}

extension TextTable {
    /// Formats rows of equal length, with each column as wide as its longest cell and no trailing spaces.
    static func aligned(_ rows: [[String]]) -> [String] {
        let widths = (rows.first ?? []).indices.map { column in
            width(rows.map { $0[column] }, least: 0) + 1
        }
        return lines(rows, widths: widths).map {
            String($0.reversed().drop { $0 == " " }.reversed())
        }
    }
}

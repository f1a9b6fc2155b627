internal import ConnectAPI
package import ConnectDatabase

/// The check that fails a task whose topics are known to lack rows of a captured table (decision 0291).
///
/// The user repairs such a topic with a signal, which arrives through the database's log. The task therefore fails only
/// after it has read the log up to its current end, and has completed the requested snapshots.
package struct MissingRowsCheck<LogPosition: Comparable> {
    /// The kinds of the warnings that report missing rows.
    private let kinds: [String]
    /// The end of the log when the check first saw such a warning.
    private var logEnd: LogPosition?

    package init(warningKinds: [String], settings: CaptureSettings) {
        kinds = settings[CaptureKeys.failsOnMissingRows] ? warningKinds : []
    }

    /// Throws if rows are missing and the task has no signal left that could repair them.
    ///
    /// - Parameter position: The position up to which the task has read the log, or nil if the task reads no log.
    /// - Parameter readLogEnd: Returns the current end of the log.
    package mutating func run(
        _ warnings: TaskWarnings, snapshots: [SnapshotRequest], position: LogPosition?,
        readLogEnd: () throws -> LogPosition
    ) throws {
        let causes = kinds.compactMap(warnings.summary)
        guard !causes.isEmpty else { return logEnd = nil }
        if let position {
            let end = try logEnd ?? readLogEnd()
            logEnd = end
            guard position >= end else { return }
        }
        guard snapshots.first?.isPaused != false else { return }
        throw ConnectError(
            .failed, causes.joined(separator: " "),
            remedy:
                "The task reads the signal table whenever it restarts. Without a signal table, reset the "
                + "connector's offsets. To continue without the rows, set "
                + "\(CaptureKeys.failsOnMissingRows.name)=false.")
    }
}

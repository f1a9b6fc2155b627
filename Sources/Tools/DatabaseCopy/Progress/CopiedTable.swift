internal import ConnectAPI

/// The state of one table of the database, which combines the reports of both connectors.
struct CopiedTable: Equatable {
    enum State: String {
        /// The sink has received no record yet.
        case waiting
        case copying, following
        /// Readers see the earlier rows until a new copy replaces them.
        case copyingAgain = "stale, copying again"
        /// The table receives no changes until the user removes the cause.
        case stopped = "stopped and stale"
    }

    /// How long a table may wait for a copy while both connectors have nothing to do for it. The sink repeats the
    /// request for an interrupted copy after a minute, and doubles the delay after each copy that has failed.
    private static let timeouts = (stopped: Duration.seconds(20), other: Duration.seconds(90))

    let state: State
    let reason: String?
    /// True if the sink applies the table's records, even if a later change has made another copy due.
    let takesRecords: Bool

    var hasFailed: Bool { state == .stopped }

    /// - Parameters:
    ///   - stop: The reason why the capture task has stopped the table, if it has.
    ///   - cause: The reason why the capture task is going to copy the table again, if it is known.
    ///   - isCopyDue: True if the capture task is going to copy the table.
    ///   - idleTime: For how long the table has not taken records although no snapshot ran and none was unread.
    init(
        sink: SinkTableStatus?, stop: String?, cause: String? = nil, isCopyDue: Bool,
        idleTime: Duration
    ) {
        takesRecords = stop == nil && (sink?.state == .following || sink?.state == .copying)
        let isOverdue =
            idleTime > (sink?.state == .stopped ? Self.timeouts.stopped : Self.timeouts.other)
        if let stop {
            (state, reason) = (.stopped, stop)
        } else if takesRecords {
            let isFirst = sink?.state == .copying || sink?.lastCommit == nil
            state = isFirst ? .copying : isCopyDue ? .copyingAgain : .following
            reason = state == .copyingAgain ? cause : nil
        } else if isOverdue || (sink?.state == .stopped && sink?.source == nil) {
            (state, reason) = (.stopped, sink?.reason ?? "The table's copy has not arrived.")
        } else {
            state = sink == nil ? .waiting : sink?.lastCommit == nil ? .copying : .copyingAgain
            reason = state == .copyingAgain ? cause : nil
        }
    }
}

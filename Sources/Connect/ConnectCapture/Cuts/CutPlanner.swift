package import ConnectAPI
package import ConnectVerification

/// A position in a database's log, whose description is the notation of `SourceCut.position`.
package protocol LogMark: Comparable, CustomStringConvertible {
    init?(text: String)
}

/// Decides at which positions a capture task offers a cut, and where it waits for a `CutRequest`
/// (docs/design/iceberg.md).
///
/// A **boundary** is a position such that the task has written all transactions before it, and no change after it. A
/// boundary can be a cut only at or after the **horizon**, which is the latest position that any record may reflect.
/// If only some tables have such later values, and a cut is overdue, the cut withholds these tables instead.
package struct CutPlanner<Mark: LogMark> {
    /// The transitions are `streaming` → `holding` → `approaching` → `waiting`. A new request can begin at any of
    /// them, and the end of a request returns to `streaming`.
    private enum Phase {
        case streaming, holding
        case approaching(Mark)
        case waiting(at: Mark)
    }

    private static var lease: Duration { .seconds(60) }

    /// The time for which the horizons of single tables may delay the cuts of the other tables.
    private static var delayMax: Duration { .seconds(10) }

    private let exchange: CutExchange
    private var horizon: Mark?
    /// The horizon of each table whose records may have values from later transactions.
    private var tableHorizons: [String: Mark] = [:]
    /// The uptime since which `isWanted` is true.
    private var wantedSince: Duration?
    /// True if a cut has been wanted for `delayMax`.
    package private(set) var isOverdue = false
    private var phase = Phase.streaming
    private var request: CutRequest?
    /// The uptime in microseconds at which the request arrived, which distinguishes requests for the same position.
    private var requestID: Int64 = 0
    private var leaseEnd = Duration.zero
    /// True if a cut is due, and the task has offered none after its latest batch.
    package private(set) var isWanted = false

    package init(_ exchange: CutExchange) { self.exchange = exchange }

    /// True if the task must read nothing from the log, and must write no rows of a snapshot.
    package var isHolding: Bool {
        switch phase {
        case .holding, .waiting: true
        case .streaming, .approaching: false
        }
    }

    /// The exported snapshot of the position that the task is approaching.
    package var requestedSnapshot: String? {
        if case .approaching = phase { request?.snapshot } else { nil }
    }

    /// Returns true if a cut waits for the stream to advance beyond `boundary`.
    package func awaitsStream(at boundary: Mark) -> Bool {
        if case .approaching = phase { return true }
        return boundary < horizon ?? boundary
            || (!isOverdue && tableHorizons.values.contains { boundary < $0 })
    }

    /// Notes that records may reflect the log up to its current end, because an earlier run of the task may have
    /// written that far.
    package mutating func setHorizon(_ end: Mark) {
        (horizon, tableHorizons) = (end, [:])
        missRequest(before: end)
    }

    /// Notes that a query has read values of these tables that may reflect the log up to `end`.
    package mutating func setHorizon(_ end: Mark, of tables: some Sequence<String>) {
        for table in tables { tableHorizons[table] = end }
        missRequest(before: end)
    }

    private mutating func missRequest(before end: Mark) {
        switch phase {
        case .approaching(let target), .waiting(let target): if target < end { enter(.streaming) }
        case .streaming, .holding: break
        }
    }

    /// Reads the requests for cuts before a batch.
    ///
    /// - Parameter written: A position after all changes and snapshots for which the task has written records.
    package mutating func beginBatch(written: Mark?, now: Duration) {
        let leaseEnd = leaseEnd
        let (current, isNew, isRenewed, isWanted) = exchange.withState { state in
            let isRenewed = Swift.exchange(&state.isRenewed, with: false)
            if !isRenewed, now >= leaseEnd { state.request = nil }
            return (state.request, state.requestState == .pending, isRenewed, state.isWanted)
        }
        self.isWanted = isWanted
        wantedSince = isWanted ? wantedSince ?? now : nil
        isOverdue = now - (wantedSince ?? now) >= Self.delayMax
        if isRenewed { self.leaseEnd = now + Self.lease }
        if case .approaching = phase, current == request { return }
        guard isNew || current != request else { return }
        (request, requestID) = (current, Int64(now / .microseconds(1)))
        guard let text = current?.position else {
            return enter(current == nil ? .streaming : .holding)
        }
        guard let target = Mark(text: text), written ?? target <= target,
            horizon ?? target <= target, tableHorizons.values.allSatisfy({ $0 <= target })
        else { return enter(.streaming) }
        // The values that the task reads in the snapshot reflect the log up to the target.
        if current?.snapshot != nil { horizon = target }
        enter(.approaching(target))
    }

    /// Observes the position before the first step of a batch and after each step. Returns true if the batch must end.
    ///
    /// - Parameter boundary: The position, or nil if it is no boundary.
    /// - Parameter isSettled: False if the batch has values that the horizon does not cover yet, or may have rows of a
    ///   snapshot, which ends its own batches.
    package mutating func endsBatch(at boundary: Mark?, isSettled: Bool) -> Bool {
        guard let boundary else { return isHolding }
        if case .approaching(let target) = phase, boundary >= target {
            phase = .waiting(at: target)
        }
        return isHolding || (isWanted && isSettled && !awaitsStream(at: boundary))
    }

    /// Offers the position after a batch to the worker, if that position can be a cut.
    ///
    /// - Parameter describe: Returns the cut at a position, or nil if the tables permit none.
    package mutating func finishBatch(at boundary: Mark?, describe: (String) -> SourceCut?) {
        var offer: SourceCut?
        if case .waiting(let target) = phase {
            offer = describe(target.description)
            offer?.requestID = requestID
            enter(phase)
        } else if let boundary, boundary >= horizon ?? boundary {
            tableHorizons = tableHorizons.filter { boundary < $0.value }
            if tableHorizons.isEmpty || isOverdue { offer = describe(boundary.description) }
            offer?.withhold(
                tableHorizons.keys,
                because: "The table's latest events may have values from later transactions.")
        }
        exchange.withState { [offer] in $0.offer = offer }
    }

    private mutating func enter(_ next: Phase) {
        phase = next
        let result: CutRequest.State =
            switch next {
            case .streaming: .missed
            case .holding: .held
            case .approaching: .pending
            case .waiting: .reached
            }
        exchange.withState { [request] in if $0.request == request { $0.requestState = result } }
    }
}

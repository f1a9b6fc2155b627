/// A buffer that combines log events that occur for many partitions at once, such as the ISR changes after a restart.
///
/// Events with the same name and the same fields become one log line. The line has the number of partitions and the
/// names of the first few partitions. If the events carry counters (`totals`), the line also has each counter's sum.
struct PartitionEventSummaries {
    /// The maximum number of partitions that one summary line in the server log lists by name.
    static let listedMax = 10
    /// The maximum number of pending summary lines. At this limit, the caller must call `take` before it adds another
    /// event.
    static let pendingMax = 64

    private struct Summary {
        let event: String
        let fields: LogFields
        var totals: [(name: String, value: Int)]
        var count = 0
        var listed: [String] = []
    }

    private var pending: [Summary] = []

    var isEmpty: Bool { pending.isEmpty }
    var isFull: Bool { pending.count >= Self.pendingMax }

    /// Adds one partition's log event to the summary of the events that have the same name and fields.
    ///
    /// - Parameter totals: Named counts that the summary adds up over all partitions. For a given event name, every
    ///   call must pass the same keys in the same order.
    mutating func add(
        _ event: String, _ fields: LogFields, partition: String, totals: KeyValuePairs<String, Int>
    ) {
        let known = pending.firstIndex {
            $0.event == event && $0.fields.pairs.elementsEqual(fields.pairs, by: ==)
        }
        if known == nil {
            pending.append(
                Summary(event: event, fields: fields, totals: totals.map { ($0.key, 0) }))
        }
        let index = known ?? pending.count - 1
        pending[index].count += 1
        for (position, total) in totals.enumerated() {
            pending[index].totals[position].value += total.value
        }
        // Operators look for their own topics, so the partitions of internal topics are listed last.
        let position =
            partition.hasPrefix("__")
            ? nil : pending[index].listed.firstIndex { $0.hasPrefix("__") }
        pending[index].listed.insert(partition, at: position ?? pending[index].listed.count)
        if pending[index].listed.count > Self.listedMax { pending[index].listed.removeLast() }
    }

    /// Removes all summaries, and returns one log line for each summary. The summary that was started first comes
    /// first.
    mutating func take() -> [(event: String, fields: LogFields)] {
        defer { pending = [] }
        return pending.map { summary in
            var fields = summary.fields
            fields.append("partitions", summary.count)
            for (name, value) in summary.totals { fields.append(name, value) }
            let omitted = summary.count - summary.listed.count
            fields.append(
                "names",
                summary.listed.joined(separator: ", ") + (omitted > 0 ? " and \(omitted) more" : "")
            )
            return (summary.event, fields)
        }
    }
}

internal import Model
internal import Ports
package import Telemetry

extension ShardContext {
    /// How long the node collects similar log events from different partitions before it logs them as one summary line.
    private static let summaryDelay = Duration.milliseconds(500)

    /// Logs an event that usually occurs for many partitions at once. The node writes one INFO line, the summary, for
    /// all partitions that have the same event and fields. At the level DEBUG, the node writes one line for each
    /// partition.
    ///
    /// - Parameter totals: This partition's named counts. The summary shows the sum of each count over all partitions.
    package func logSummarized(
        _ event: String, _ fields: LogFields = [:], partition: String,
        totals: KeyValuePairs<String, Int> = [:]
    ) {
        let log = node.log
        guard log.addToSummary(event, fields, partition: partition, totals: totals) else { return }
        loop.scheduleTimer(at: loop.now + Self.summaryDelay) { log.writeSummaries() }
    }
}

internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore

/// Publishes the corrupt ranges whose repair has failed, for `status`, `doctor`, `explain` and the console.
extension LogScrubber {
    private static let corruptionReportInterval = Duration.seconds(1)

    /// Reports the partition's unrepaired corrupt ranges, and refreshes the report until no such range remains. The
    /// periodic refresh covers every way in which a range can end: repair, truncation, retention and removal.
    func watchCorruptRanges(of key: PartitionKey) {
        if reportedCorruption[key] == nil { refreshCorruptionReport(of: key) }
    }

    private func refreshCorruptionReport(of key: PartitionKey) {
        let partition = replicaManager.partitions[key]
        if let partition { recheckPartlyDeletedRanges(of: partition) }
        let offsets = partition.map(reportableCorruption) ?? []
        context.node.setAside.setCorrupt(offsets, of: key, named: partition?.name)
        reportedCorruption[key] = offsets.isEmpty ? nil : offsets
        guard !offsets.isEmpty else { return }
        context.loop.scheduleTimer(at: context.loop.now + Self.corruptionReportInterval) {
            [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.refreshCorruptionReport(of: key)
        }
    }

    /// Checks an unrepaired range again if the log start offset has moved into it. The range may extend to the end of
    /// its segment although only its first batch is corrupt.
    private func recheckPartlyDeletedRanges(of partition: Partition) {
        let start = partition.log.logStartOffset
        for range in partition.corruptRanges
        where range.isUnrepaired && range.from < start && start < range.to {
            partition.removeCorruptRange(at: range.from)
            scheduleUrgentCheck(at: partition.key, start..<range.to)
        }
    }

    /// Returns the unrepaired corrupt offsets that are still part of the log. A reported range stays in the result
    /// while its repair is retried. Missing records are omitted, because they have their own report.
    private func reportableCorruption(of partition: Partition) -> [Range<Offset>] {
        let reported = reportedCorruption[partition.key] ?? []
        let health = partition.log.health
        return health.corruptRanges.filter { range in
            (range.isUnrepaired || reported.contains { $0.lowerBound == range.from })
                && !health.missingRanges.contains { $0.offsets.contains(range.from) }
        }.map { $0.from..<$0.to }
    }
}

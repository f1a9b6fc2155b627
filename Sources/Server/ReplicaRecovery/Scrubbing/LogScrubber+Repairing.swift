internal import Health
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// Handles corruption: records the corrupt range, transfers leadership to an intact replica if possible, and rewrites
/// the segment.
extension LogScrubber {
    func handleCorruption(_ corruption: SegmentIntegrityScan.Corruption, _ run: SegmentScrub) {
        let partition = run.partition
        clearSuspectedRanges(run)
        guard !partition.isOffline, partition.log.containsSegment(run.scan) else {
            scrubNext(in: run.directory)
            return
        }
        let isFirstReport = findings.add(segmentKey(of: run), endingAt: run.scan.nextOffset)
        // A missing segment is not logged here, because the event `recordsMissing` reports it.
        if isFirstReport, !run.scan.isMissing {
            context.node.log.error(
                "segmentCorrupt",
                [
                    "partition": partition.name, "file": corruption.path,
                    "from": corruption.offset.rawValue, "cause": corruption.reason,
                ])
        }
        guard corruption.isInRecords else {
            return repair(run, corruption, isFirstReport: isFirstReport)
        }
        partition.addCorruptRange(CorruptRange(from: corruption.offset, to: corruption.end))
        guard partition.assigned.replicas.count > 1, partition.leader != nil,
            leadershipTransfers[partition.key] == nil
        else { return repair(run, corruption, isFirstReport: isFirstReport) }
        let transfer = LeadershipTransfer(
            partition, at: corruption.offset, replicaManager: replicaManager
        ) { [weak self] in
            self?.leadershipTransfers[partition.key] = nil
            self?.repair(run, corruption, isFirstReport: isFirstReport)
        }
        leadershipTransfers[partition.key] = transfer
        transfer.begin()
    }

    private func repair(
        _ run: SegmentScrub, _ corruption: SegmentIntegrityScan.Corruption, isFirstReport: Bool
    ) {
        let partition = run.partition
        guard !context.isClosed else { return }
        guard !partition.isOffline else {
            return finishRepair(run, corruption, .closed, isFirstReport: isFirstReport)
        }
        run.leaderEpoch = partition.assigned.leaderEpoch
        do throws(LogError) {
            let now = context.loop.wallTime
            // `beginRepair` returns nil while a compaction is running. That compaction will fail on the same
            // corruption, and the scrubber's next round retries the repair.
            let job = try partition.log.beginRepair(
                run.scan, isCompacted: isCompacted(run), now: now)
            guard let job else {
                return finishRepair(run, corruption, .closed, isFirstReport: isFirstReport)
            }
            // Do not throttle the repair. The partition has less redundancy while this replica is corrupt, so the
            // repair should finish quickly.
            let repair = SegmentRepair(partition, job, replicaManager: replicaManager) {
                [weak self] outcome in
                self?.finishRepair(run, corruption, outcome, isFirstReport: isFirstReport)
            }
            run.repair = repair
            repair.step()
        } catch {
            finishRepair(
                run, corruption, .failed(error.description, mismatch: nil),
                isFirstReport: isFirstReport)
        }
    }

    private func finishRepair(
        _ run: SegmentScrub, _ corruption: SegmentIntegrityScan.Corruption,
        _ outcome: SegmentRepair.Outcome, isFirstReport: Bool
    ) {
        let missingEnds = run.repair?.missingEnds ?? [:]
        run.repair = nil
        let partition = run.partition
        switch outcome {
        case .repaired:
            findings.remove(segmentKey(of: run))
            partition.removeCorruptRange(at: corruption.offset)
            replicaManager.corruptionListener?.corruptionRepaired(in: partition.key)
            reportRepair(of: corruption.path, in: partition)
            watchDamagedRanges(of: partition.key)
        case .failed(let cause, let mismatch):
            if let mismatch, beginRebuild(run, corruption, after: mismatch) {
                context.node.log.info(
                    "repairCopiesLog", ["partition": partition.name, "file": corruption.path])
                break
            }
            if isFirstReport {
                context.node.log.error(
                    "segmentRepairFailed",
                    [
                        "partition": partition.name, "file": corruption.path,
                        "from": corruption.offset.rawValue, "cause": cause,
                        "remedy": Remedy.forDamagedRecords(of: partition.name, on: nil).text,
                    ])
            }
            partition.markUnrepaired(at: corruption.offset)
            // The leader changed during the repair, so another attempt may succeed.
            if run.leaderEpoch != partition.assigned.leaderEpoch {
                partition.retryUnrepairedRanges()
            } else {
                partition.skipMissingLogStart(missingEnds: missingEnds)
            }
        case .closed:
            if partition.log.containsSegment(run.scan) {
                partition.markUnrepaired(at: corruption.offset)
            } else {
                partition.removeCorruptRange(at: corruption.offset)
            }
        }
        scrubNext(in: run.directory)
    }

    /// Clears the recorded faults of a partition whose log was replaced with an intact copy, and reports its corrupt
    /// segments as repaired.
    func logReplaced(_ key: PartitionKey) {
        let repaired = findings.removeAll(of: key)
        guard let partition = replicaManager.partitions[key] else { return }
        for baseOffset in repaired {
            let name = SegmentFileName(baseOffset, .log)
            reportRepair(of: "\(partition.log.directory)/\(name)", in: partition)
        }
    }

    private func reportRepair(of path: String, in partition: Partition) {
        metrics.recordRepair()
        context.node.log.info("segmentRepaired", ["partition": partition.name, "file": path])
    }

    /// Starts to rebuild the log. Returns false if no rebuild starts.
    ///
    /// The scrubber calls this method if it could not repair a segment, because another replica's batches do not match
    /// the local log. A rebuild starts only if one of these causes can explain the mismatch:
    /// - The local leader epoch cache may lack an epoch that starts in the corrupt part of the log.
    /// - The local segment is missing.
    /// - The log is compacted, so its batches can differ from replica to replica.
    private func beginRebuild(
        _ run: SegmentScrub, _ corruption: SegmentIntegrityScan.Corruption,
        after mismatch: SegmentRepair.Mismatch
    ) -> Bool {
        guard corruption.isInRecords, !run.partition.isOffline,
            mismatch == .lostEpoch || isCompacted(run) || run.scan.isMissing
        else {
            return false
        }
        return run.partition.repairByRebuild()
    }

    private func isCompacted(_ run: SegmentScrub) -> Bool {
        run.partition.settings.cleaning != nil
            || run.partition.log.isCompacted(from: run.scan.baseOffset)
    }
}

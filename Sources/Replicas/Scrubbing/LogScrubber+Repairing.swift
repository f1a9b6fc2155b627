internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Handles corruption: records the corrupt range, transfers leadership to an intact replica if possible, and rewrites
/// the segment.
extension LogScrubber {
    func found(_ damage: SegmentScan.Damage, _ run: Run) {
        let partition = run.partition
        lookedAt(run)
        guard !partition.isOffline, partition.log.holds(run.scan) else {
            goOn(in: partition.directory)
            return
        }
        let isNews = damaged.insert(place(of: run)).inserted
        metrics.damaged(damaged.count)
        if isNews { tell("segmentCorrupt", run, damage, damage.reason) }
        guard damage.isInRecords else { return repair(run, damage, isNews: isNews) }
        partition.holeFound(Hole(from: damage.offset, to: damage.end))
        guard partition.leader != nil, partition.handover == nil else {
            return repair(run, damage, isNews: isNews)
        }
        let handover = LeadershipHandover(partition, at: damage.offset, replicaManager: replicaManager) {
            [weak self] in self?.repair(run, damage, isNews: isNews)
        }
        partition.handover = handover
        handover.begin()
    }

    private func tell(
        _ event: StaticString, _ run: Run, _ damage: SegmentScan.Damage, _ cause: String
    ) {
        context.node.log.error(
            "\(event)",
            [
                "partition": run.partition.name, "file": damage.path,
                "from": damage.offset.rawValue, "cause": cause,
            ])
    }

    private func repair(_ run: Run, _ damage: SegmentScan.Damage, isNews: Bool) {
        let partition = run.partition
        guard !context.isClosed else { return }
        guard !partition.isOffline else { return ended(run, damage, .closed, isNews: isNews) }
        run.leaderEpoch = partition.assigned.leaderEpoch
        do throws(LogError) {
            let now = context.loop.wallTime
            // No repair starts while a compaction is running. The compaction hits the corruption too, and the next
            // round retries.
            let job = try partition.log.beginRepair(
                run.scan, isCompacted: isCompacted(run), now: now)
            guard let job else {
                return ended(run, damage, .closed, isNews: isNews)
            }
            // Repairs are not throttled, because the partition has one intact replica fewer until they finish.
            let repair = SegmentRepair(partition, job, replicaManager: replicaManager) { [weak self] outcome in
                self?.ended(run, damage, outcome, isNews: isNews)
            }
            run.repair = repair
            repair.step()
        } catch {
            ended(run, damage, .failed(error.description, isLost: false), isNews: isNews)
        }
    }

    private func ended(
        _ run: Run, _ damage: SegmentScan.Damage, _ outcome: SegmentRepair.Outcome, isNews: Bool
    ) {
        run.repair = nil
        let partition = run.partition
        switch outcome {
        case .repaired:
            forget(run)
            partition.holeFilled(at: damage.offset)
            metrics.repaired()
            replicaManager.corruptionListener?.damageEnded(in: partition.key)
            context.node.log.info(
                "segmentRepaired", ["partition": partition.name, "file": damage.path])
        case .failed(let cause, let isLost):
            if isNews { tell("segmentRepairFailed", run, damage, cause) }
            guard !isLost || !renew(run, damage) else { break }
            partition.holeIsLeft(at: damage.offset)
            // The leader changed during the repair, so another attempt may succeed.
            if run.leaderEpoch != partition.assigned.leaderEpoch { partition.lookAgainAtHoles() }
        case .closed:
            if partition.log.holds(run.scan) {
                partition.holeIsLeft(at: damage.offset)
            } else {
                partition.holeFilled(at: damage.offset)
            }
        }
        goOn(in: partition.directory)
    }

    /// Starts a resync from the leader if the corrupt range is in a compacted segment. Only identical batches can
    /// repair such a range in place, and no replica had them.
    private func renew(_ run: Run, _ damage: SegmentScan.Damage) -> Bool {
        guard damage.isInRecords, !run.partition.isOffline, isCompacted(run) else { return false }
        return run.partition.renew()
    }

    private func isCompacted(_ run: Run) -> Bool {
        run.partition.settings.cleaning != nil
            || run.partition.log.cleanedUpTo > run.scan.baseOffset
    }
}

package import LogStorage
package import Model
internal import Ports
package import Replication
internal import ServerCore

/// Maintains the corrupt offset ranges of the replica's log, and handles lost segment files.
extension Partition {
    /// The offset ranges of this replica's log that are known or suspected to be corrupt. The scrubber checks or
    /// repairs these ranges, and fetches never receive their records.
    package var corruptRanges: [CorruptRange] {
        get { log.corruptRanges }
        set { log.corruptRanges = newValue }
    }

    /// Adds a corrupt offset range to the partition. An existing range with the same start offset is replaced only if
    /// its repair has failed and `corruptRange` is marked as suspected, which requests a new check.
    package func addCorruptRange(_ corruptRange: CorruptRange) {
        if let known = corruptRanges.firstIndex(where: { $0.from == corruptRange.from }) {
            guard corruptRange.isSuspected, corruptRanges[known].isUnrepaired else { return }
            corruptRanges[known] = corruptRange
        } else {
            corruptRanges.append(corruptRange)
        }
        fetchWatches.recordChange()
    }

    /// Makes the log scrubber retry the repair of the unrepaired corrupt ranges. Called when the leader changes or a
    /// replica comes back.
    package func retryUnrepairedRanges() {
        for corruptRange in corruptRanges where corruptRange.isUnrepaired {
            replicaManager.corruptionListener?.reportCorruption(
                in: key, corruptRange.from..<corruptRange.to)
        }
        replicaManager.corruptionListener?.watchDamagedRanges(of: key)
    }

    /// True if this replica must wait for the repair of its corrupt offset ranges before it rejoins the ISR.
    ///
    /// This property does not cover a repair by a rebuild. During a rebuild, the value is false, and the
    /// `ReplicaRebuilder` keeps the replica out of the ISR instead.
    var isBeingRepaired: Bool {
        !corruptRanges.isEmpty && !assigned.inSyncReplicas.contains(context.nodeID)
            && !log.isRepairedByRebuild && log.health.isBeingRepaired
    }

    package func removeCorruptRange(at offset: Offset) {
        corruptRanges.removeAll { $0.from == offset }
    }

    /// Marks the corrupt range that starts at `offset` as unrepaired because no replica could supply its records.
    package func markUnrepaired(at offset: Offset) {
        for index in corruptRanges.indices where corruptRanges[index].from == offset {
            corruptRanges[index].isUnrepaired = true
        }
        replicaManager.corruptionListener?.watchCorruptRanges(of: key)
    }

    /// Records that the repair of the log's corrupt ranges has failed. Call this method when a rebuild of the log has
    /// failed or was stopped. Does nothing if the rebuild was not meant to repair these ranges.
    func markUnrepairedByRebuild() {
        guard log.isRepairedByRebuild else { return }
        for index in corruptRanges.indices { corruptRanges[index].isUnrepaired = true }
        replicaManager.corruptionListener?.watchCorruptRanges(of: key)
    }

    /// Removes the suspected corrupt ranges in `range` once the scrubber has checked it or it is no longer part of the
    /// log.
    package func clearSuspectedRanges(in range: Range<Offset>) {
        corruptRanges.removeAll { $0.isSuspected && range.contains($0.from) }
    }

    /// Removes the corrupt ranges that extend past the log end offset after a truncation.
    func removeTruncatedCorruptRanges() { corruptRanges.removeAll { $0.to > log.logEndOffset } }

    /// Returns the first corrupt range that a read from `offset` would hit. The read fails with a retriable error
    /// during a repair, and with CORRUPT_MESSAGE if the range cannot be repaired.
    package func firstCorruptRange(from offset: Offset) -> CorruptRange? {
        firstCorruptRange(from: offset, isConsumer: true, isReadCommitted: false)
    }

    /// Returns the first corrupt range that a fetch by `reader` from `offset` would hit.
    func firstCorruptRange(from offset: Offset, for reader: FetchClient) -> CorruptRange? {
        guard case .consumer(let isReadCommitted, _) = reader else {
            return firstCorruptRange(from: offset, isConsumer: false, isReadCommitted: false)
        }
        return firstCorruptRange(from: offset, isConsumer: true, isReadCommitted: isReadCommitted)
    }

    private func firstCorruptRange(from offset: Offset, isConsumer: Bool, isReadCommitted: Bool)
        -> CorruptRange?
    {
        guard !corruptRanges.isEmpty || log.needsGapConfirmation, offset >= log.logStartOffset
        else {
            return nil
        }
        // Log recovery can find an offset gap that might mean lost records. Consumers must not read past such a gap
        // until a comparison with other replicas shows that no records were lost.
        //
        // Consumers of a compacted topic do not stop at gaps. Gaps are normal in such a topic, and the topic must stay
        // readable while the other replicas are down.
        return log.health.firstUnreadableRange(
            from: offset, isReadCommitted: isReadCommitted,
            stopsAtGaps: isConsumer && settings.cleaning == nil)
    }

    /// Replaces segments of the log with the new segment that a compaction or a repair has written. Then requests a
    /// flush, which adds the new segment to the log's manifest file. Returns false and leaves the log unchanged if
    /// `job` was closed, or if the `RemovalPolicy` forbids the rewrite.
    package func replaceSegments(
        _ group: CleanedSegment, of job: SegmentRewriteJob, _ reason: RemovalReason
    ) throws(LogError) -> Bool {
        guard decideRemoval(of: group.offsets, reason).isPermitted,
            let removal = try log.replaceSegments(group, of: job, now: context.loop.wallTime)
        else { return false }
        replicaManager.maintenance.remove(removal, of: self)
        replicaManager.groupCommit.add(self)
        // A repair may have reloaded the log's producer state. Pass the high watermark to the log again, so that the
        // reloaded state reflects the current high watermark.
        log.highWatermarkAdvanced(to: highWatermark)
        return true
    }

    /// Looks for deleted or shortened segment files, which would otherwise go unnoticed until a read opens them. The
    /// loss of the active segment fails the log directory.
    func checkSegmentFiles() {
        guard !lifecycle.isSwapping else { return }
        _ = handleLostSegments()
        do throws(LogError) {
            if !isOffline { try log.checkActiveSegmentFile() }
        } catch {
            storageFailed(error)
        }
    }

    /// Returns true if `error` arose because sealed segment files were deleted or shortened. Their records are then
    /// repaired, and the log directory stays online.
    package func handleLostSegments(after error: LogError? = nil) -> Bool {
        guard error?.mayBeLostFile != false, !isOffline else { return false }
        do throws(LogError) {
            guard try log.detectLostSegments(now: context.loop.wallTime) else { return false }
        } catch {
            replicaManager.storageFailed(error, in: self)
            return false
        }
        replicaManager.corruptionListener?.watchDamagedRanges(of: key)
        return true
    }
}

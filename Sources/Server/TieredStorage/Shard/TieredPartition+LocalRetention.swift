internal import Configuration
internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import Replication
internal import ServerCore

/// Deletes the local segments that have been uploaded to tiered storage. Before a replica deletes a segment, it
/// downloads the remote copy and compares that copy with the local segment. The replica performs this comparison even
/// if its disk is full (docs/design/tiered-storage.md).
extension TieredPartition {
    /// On a disk that is low on space, each run of local retention tries to free a fraction of the local log. That
    /// fraction is 1 divided by this number.
    private static let lowSpaceDivisor: Int64 = 4

    func applyLocalRetention() {
        guard let tiering = settingsForLocalRetention() else { return }
        do throws(LogError) {
            // Before any local segment is deleted, durably mark the log as tiered in its manifest.
            //
            // With this mark, log recovery reads the log start offset from the manifest. Without the mark, recovery
            // would advance the log start offset to the first local segment, although tiered storage still has older
            // records.
            if partition.log.isOnDisk { try partition.log.markTiered() }
            // Roll the active segment if it has expired. The roll is a side effect of `deleteUploadedSegments`. With
            // `below: .zero`, the call deletes no segment.
            _ = try partition.log.deleteUploadedSegments(
                below: .zero, age: tiering.localRetention, bytes: tiering.localRetentionBytes,
                highWatermark: partition.highWatermark, now: context.loop.wallTime)
        } catch {
            partition.storageFailed(error)
            guard error.isNoSpace else { return }
        }
        guard let end = endOfDueSegments(tiering) else { return confirming.failure = nil }
        guard confirming.mayStart(at: context.loop.now) else { return }
        confirming.isRunning = true
        confirmObjects(from: partition.log.logStartOffset, below: end)
    }

    /// Returns the topic's tiered storage settings, or nil if the replica must not delete local segments now.
    private func settingsForLocalRetention() -> TieringConfiguration? {
        guard isCurrent, isLoaded, metadataLoss == nil, let tiering = partition.settings.tiering,
            !tiering.isCopyDisabled, !partition.areAppendsBlocked, !context.isDeletionHeld
        else { return nil }
        guard tiering == loadedSettings else {
            reloadMetadata(for: tiering)
            return nil
        }
        return tiering
    }

    /// Reads `__remote_log_metadata` to its end, and then applies local retention with the topic's changed settings.
    ///
    /// Reading first prevents data loss in this situation (docs/design/tiered-storage.md):
    /// 1. Tiered storage is disabled. The leader records in `__remote_log_metadata` that it will delete the remote
    ///    segments.
    /// 2. Tiered storage is enabled again. This replica receives both config changes in one metadata update, so it
    ///    never sees the disabled state.
    /// 3. Without the leader's record, this replica would rely on the remote segments and delete its local segments,
    ///    which may be the last copy.
    private func reloadMetadata(for tiering: TieringConfiguration) {
        guard reloading.mayStart(at: context.loop.now) else { return }
        reloading.isRunning = true
        service.metadata.catchUp(partition.key, in: context) { [self] failure in
            if failure == nil { loadedSettings = tiering }
            finish(\.reloading, "load", failure) { [self] in applyLocalRetention() }
        }
    }

    /// Returns the offset below which local segments are due for deletion, or nil if no segment is due.
    ///
    /// A segment is due if it has been uploaded and exceeds the local retention time or size. If the disk is low on
    /// space, the oldest uploaded segments are due even if they are within the local retention.
    private func endOfDueSegments(_ tiering: TieringConfiguration) -> Offset? {
        let (log, uploadedEnd) = (partition.log, remoteLog().uploadedEnd)
        var excess = log.size - (tiering.localRetentionBytes ?? .max)
        var bytesToFree = partition.directory.isLowOnSpace ? log.size / Self.lowSpaceDivisor : 0
        var end: Offset?
        for segment in log.sealedSegments.prefix(while: { $0.offsets.upperBound <= uploadedEnd }) {
            let size = Int64(segment.size)
            guard
                bytesToFree > 0 || excess >= size || isOlder(segment, than: tiering.localRetention)
            else { break }
            (excess, bytesToFree) = (max(excess, 0) - size, bytesToFree - size)
            end = segment.offsets.upperBound
        }
        return end
    }

    private func isOlder(_ segment: SealedSegment, than age: Duration?) -> Bool {
        guard let age else { return false }
        do throws(LogError) {
            return try partition.log.ageForLocalRetention(of: segment, at: context.loop.wallTime)
                > age
        } catch {
            partition.storageFailed(error)
            return false
        }
    }

    /// Verifies the remote segments that cover `offset..<end`. After each successful verification, deletes the local
    /// segments that the verified remote segment covers.
    ///
    /// If a remote segment is damaged, its records no longer count as uploaded. The leader then uploads these records
    /// again from its local log.
    private func confirmObjects(from offset: Offset, below end: Offset) {
        guard offset < end, isCurrent, let part = remoteLog().part(at: offset) else {
            return finish(\.confirming, "confirmUpload", nil) {}
        }
        verify(part.segment, comparing: part.offsets) { [self] isIntact, failure in
            guard isIntact else {
                return finish(\.confirming, "confirmUpload", failure) { [self] in
                    applyLocalRetention()
                }
            }
            confirming.failure = nil
            deleteLocalSegments(below: part.offsets.upperBound)
            confirmObjects(from: part.offsets.upperBound, below: end)
        }
    }

    /// Deletes the local segments that end at or below `offset` and still exceed the local retention.
    private func deleteLocalSegments(below offset: Offset) {
        guard let tiering = settingsForLocalRetention(), let due = endOfDueSegments(tiering) else {
            return
        }
        let (log, end) = (partition.log, min(offset, due))
        do throws(LogError) {
            let removal = try log.deleteUploadedSegments(
                below: end, age: nil, bytes: log.size(ofSegmentsEndingAbove: end),
                highWatermark: partition.highWatermark, now: context.loop.wallTime,
                isPermitted: {
                    partition.decideRemoval(of: $0, .uploaded(below: offset)).isPermitted
                })
            guard let removal else { return }
            manager.replicaManager.maintenance.handleDeletedSegments(removal, of: partition)
        } catch {
            partition.storageFailed(error)
        }
    }
}

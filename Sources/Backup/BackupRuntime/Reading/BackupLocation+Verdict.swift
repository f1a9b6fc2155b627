package import BackupCore
package import Model
internal import Ports
internal import TextFormats

extension RestoreVerdict {
    /// Predicts the result of restoring `source`, and adds a warning if the backup chain has no end pointer.
    ///
    /// Without an end pointer, the restore cannot detect that the newest restore points have been removed.
    package init(
        _ source: LocatedPoint, topics selection: Set<Identifier>? = nil, now: Timestamp? = nil
    ) {
        self.init(source.point, topics: selection, now: now)
        guard source.chain.endPointers.isEmpty else { return }
        warnings.append(
            "Chain \(source.chain.number) has no \(ObjectName.endPointerPrefix)* object, so the removal of its newest "
                + "points cannot be detected. Check that \(source.point.time.iso8601) is the time that you expect."
        )
    }
}

extension BackupLocation {
    /// Predicts which records would be lost if all topics were restored from the restore point `source`. The backup and
    /// restore commands both call this method, so their predictions agree (docs/design/backup.md).
    ///
    /// - Parameters:
    ///   - readsRecords: True to read all records in order to detect corruption. If false, the method detects only
    ///     missing backup objects.
    ///   - starts: The offsets at which the restore of the tiered logs starts. The records below these offsets stay in
    ///     tiered storage, and are not read from the backup.
    ///   - onProgress: Receives the size in bytes of each backup object that has been read.
    package func verdict(
        on source: LocatedPoint, readsRecords: Bool, starts: [LogID: Offset] = [:],
        onProgress: @escaping (Int64) -> Void, then: @escaping Completion<RestoreVerdict>
    ) {
        var verdict = RestoreVerdict(source, now: loop.wallTime)
        let missing = source.chain.missingObject?.sequence ?? .max
        guard readsRecords || source.sequences.contains(missing) else {
            return then(.success(verdict))
        }
        let selection = RestoreSelection(
            source.point.partitions, of: source.point, restored: starts)
        let scan = ObjectScan(source.sequences, of: source.chain, in: self, selection: selection) {
            readsRecords && selection.needs($0)
        }
        scan.acceptsLoss = { _ in true }
        scan.forEach { object throws(BackupError) in
            for case .lost(let range) in object.parts { verdict.lostRanges.append(range) }
            onProgress(object.size)
        } then: {
            then($0.map { verdict })
        }
    }
}

package import Bytes
package import Model

/// The description of a backup object that is missing or corrupt, or of several consecutive missing objects.
package struct ObjectDamage: Sendable {
    package let object: ObjectName
    package let error: BackupError
    /// The IDs of the partition logs that are affected by the damage, because their record batches were in the
    /// unreadable part of the backup object. The value is nil if the object's manifest is unavailable.
    let logs: Set<LogID>?
    /// The topics that had record batches in the unreadable part of the backup object, in ascending order. The value is
    /// nil if these topics are unknown.
    package let topics: [Identifier]?
    /// How far the backup had copied each log when it wrote `object`. The dictionary covers only the logs that have
    /// batches in the unreadable part of `object`. A log has no entry if its progress is unknown.
    fileprivate let progress: [LogID: LogProgress]

    /// Creates the description of a backup object that is missing or corrupt.
    ///
    /// - Parameters:
    ///   - chunks: The unreadable chunks of the object. Pass nil if the object's manifest is unavailable.
    ///   - state: The state of the backup just after the object was written, or nil if that state is unknown.
    package init(
        _ object: ObjectName, _ error: BackupError, chunks: [ObjectManifest.Chunk]? = nil,
        state: BackupState? = nil
    ) {
        (self.object, self.error) = (object, error)
        let logs = chunks.map { Set($0.map(\.log)) }
        self.logs = logs
        progress = state?.progress.filter { logs?.contains($0.key) == true } ?? [:]
        topics = state.flatMap { state in
            logs.map { Set($0.compactMap { state.logs[$0]?.partition.topic }).sorted() }
        }
    }
}

/// A range of offsets that cannot be restored, because the backup objects that held these offsets are missing or
/// corrupt.
package struct LostRange: Sendable {
    package let log: LogID
    package let partition: TopicPartition
    package let offsets: Range<Offset>
    /// The first damaged backup object that may have contained records of the lost range.
    package let damage: ObjectDamage

    /// A message for the user that names the backup object, the partition and the offsets.
    package var sentence: String {
        "\(damage.error) \(offsets.label(in: partition)) cannot be restored."
    }

    /// Returns the placeholder batches that the restore writes in place of this range's lost records.
    ///
    /// The batches normally include an abort marker for each transaction in `open`. Each marker takes up one offset, so
    /// the range may be too short for all markers. In that case, a transaction gets no marker if it is known to be
    /// still open after the range.
    ///
    /// - Parameter open: The transactions that are open at the start of this range.
    package func replacementBatches(
        aborting open: [(producerID: ProducerID, epoch: Int16)], leaderEpoch: LeaderEpoch
    ) throws(BackupError) -> [SharedBytes] {
        var aborted = open
        if offsets.upperBound - offsets.lowerBound < open.count, let later = damage.progress[log],
            later.position >= offsets.upperBound
        {
            let continuing = later.openTransactions.filter {
                $0.offsets.lowerBound < offsets.lowerBound
            }
            aborted.removeAll { continuing.map(\.producerID).contains($0.producerID) }
        }
        do {
            return try offsets.replacementBatches(
                in: partition, aborting: aborted, leaderEpoch: leaderEpoch)
        } catch {
            throw BackupError(
                "\(damage.error) \(error) Pass an earlier --time, or restore the topics with --topic."
            )
        }
    }
}

/// Tracks which offsets of each log a restore still has to read from the backup (docs/design/backup.md). The caller
/// passes in the backup objects in the order in which they were written. If an object is damaged, this type reports the
/// offset ranges that cannot be restored as a result.
package struct RestoreSelection: Sendable {
    private struct Log {
        let partition: RestorePoint.Partition
        /// The first offset that is neither restored nor known to be lost.
        var next: Offset
        /// The number of entries that `damages`, the list of damaged backup objects, had when the restore last read
        /// batches of this log.
        ///
        /// If the log's next batches follow an offset gap, the missing records must have been in an object that was
        /// added to the list afterwards. These objects are `damages[damageCount...]`.
        var damageCount = 0

        var end: Offset { partition.cut.offsets.upperBound }
    }

    package let chainID: UUID
    private var logs: [LogID: Log] = [:]
    private var damages: [ObjectDamage] = []

    /// Creates the selection of the records to restore. For each of `partitions`, the selection covers the offset range
    /// that the restore point `point` lists for the partition.
    ///
    /// - Parameter restored: The offset up to which each log has been restored already. The selection skips the records
    ///   below that offset.
    package init(
        _ partitions: [RestorePoint.Partition], of point: RestorePoint,
        restored: [LogID: Offset] = [:]
    ) {
        chainID = point.manifest.chainID
        for partition in partitions {
            let next = max(restored[partition.id] ?? .zero, partition.cut.offsets.lowerBound)
            logs[partition.id] = Log(partition: partition, next: next)
        }
    }

    /// Returns true if the restore still needs any of the record batches in `chunk`.
    package func needs(_ chunk: ObjectManifest.Chunk) -> Bool {
        logs[chunk.log].map { $0.partition.needs(chunk, from: $0.next) } ?? false
    }

    package mutating func receive(_ damage: ObjectDamage) { damages.append(damage) }

    /// Records that the restore has read `chunks` from the next backup object. Returns the offset ranges that are
    /// missing before these chunks because backup objects are damaged.
    ///
    /// - Parameter isLast: True if `object` is the last backup object of the restore point. The result then also
    ///   includes the offsets that are missing at the ends of the logs.
    package mutating func receive(
        _ chunks: [ObjectManifest.Chunk], of object: ObjectName, isLast: Bool
    ) throws(BackupError) -> [LostRange] {
        var lost: [LostRange] = []
        // If offsets are missing from a log, the restore reports which damaged backup object may have held them. Only
        // objects since the log's last readable chunk are candidates. For each chunk, the loop therefore stores how
        // many entries of `damages` are too old to be candidates.
        //
        // `object` itself stays a candidate, because it can have both readable and corrupt chunks.
        let earlierCount = damages.count - (damages.last?.object == object ? 1 : 0)
        for chunk in chunks where needs(chunk) {
            guard let log = logs[chunk.log] else { continue }
            if log.next < chunk.offsets.lowerBound {
                lost.append(try loss(in: log, upTo: chunk.offsets.lowerBound, foundAt: object))
            }
            logs[chunk.log]?.next = chunk.offsets.upperBound
            logs[chunk.log]?.damageCount = earlierCount
        }
        guard isLast else { return lost }
        for (_, log) in logs.sorted(by: { $0.key < $1.key }) where log.next < log.end {
            lost.append(try loss(in: log, upTo: log.end, foundAt: object))
        }
        return lost
    }

    private func loss(in log: Log, upTo end: Offset, foundAt object: ObjectName)
        throws(BackupError) -> LostRange
    {
        let (id, partition) = (log.partition.id, log.partition.log.partition)
        guard
            let damage = damages[log.damageCount...].first(where: { $0.logs?.contains(id) ?? true })
        else { throw .corrupt(object, "offsets of \(partition) are missing from the chain") }
        return LostRange(log: id, partition: partition, offsets: log.next..<end, damage: damage)
    }
}

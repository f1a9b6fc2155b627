internal import Bytes
package import InternalRecords
internal import LogDirectories
internal import LogStorage
package import Metadata
package import Model
package import Ports
internal import Records
internal import TextFormats
internal import Wire

/// A stopped node's copy of the cluster metadata: its newest snapshot and all records that follow the snapshot.
///
/// The copy includes records that are not known to be committed, because a Raft leader would commit them too.
package struct StoredMetadata {
    /// The largest snapshot that is read, in bytes.
    private static let snapshotBytesMax: Int64 = 4 << 30
    /// The largest incomplete write that is accepted at the end of the log, in bytes. It exceeds any single batch.
    private static let tornBytesMax: Int64 = 16 << 20

    /// The end offset of the stored metadata, and the epoch of its last record.
    package private(set) var position = OffsetAndEpoch(offset: .zero, epoch: .zero)
    /// The time at which the last record was written.
    package private(set) var timestamp = Timestamp.none
    /// The Raft term in `quorum-state`, which may exceed the epoch of the last record.
    package private(set) var storedTerm = Term.zero
    /// The latest voter set, or nil if the quorum is static.
    package private(set) var voters: [VotersRecord.Voter]?
    /// The size in bytes of an incomplete write at the end of the log, which is ignored.
    package private(set) var tornBytes: Int64 = 0
    /// The reason why the log cannot be read to its end, or nil if the log is intact. Only the records before the
    /// damage are replayed.
    package private(set) var damage: String?
    private var loader = MetadataBatchLoader()

    /// The metadata, without the records of an unfinished metadata transaction.
    package var image: MetadataImage { loader.published }

    /// Reads the metadata in a log directory without changing any file.
    ///
    /// - Throws: A failure if a file is unreadable, or if the snapshot or `quorum-state` is corrupt.
    package init(in logDirectory: String, on fileSystem: any FileSystem) throws(QuorumRecoveryError)
    {
        let store = SnapshotStore(in: logDirectory, on: fileSystem)
        do {
            storedTerm = try Self.term(in: store)
            if let id = try store.list().last { try replaySnapshot(id, in: store) }
            if fileSystem.exists(store.directory) { try replayLog(in: store.directory, fileSystem) }
        } catch {
            throw Self.unusable(store.directory, because: "\(error)")
        }
    }

    private static func unusable(_ directory: String, because cause: String, remedy: String = "")
        -> QuorumRecoveryError
    {
        QuorumRecoveryError(
            "The metadata in \(directory) is corrupt or unreadable: \(cause). Nothing was changed. Recover from "
                + "another controller or from a broker.\(remedy)")
    }

    private struct Corruption: Error, CustomStringConvertible {
        let description: String
    }

    private static func term(in store: SnapshotStore) throws -> Term {
        guard let bytes = try store.readQuorumState() else { return .zero }
        let invalid = Corruption(description: "the file quorum-state is not valid")
        let state: JSONValue
        do { state = try JSONValue(parsing: bytes.utf8 ?? "") } catch { throw invalid }
        guard let term = state["leaderEpoch"]?.number.flatMap({ Int32($0.text) }), term >= 0 else {
            throw invalid
        }
        return Term(term)
    }

    // MARK: Replay

    private mutating func replaySnapshot(_ id: OffsetAndEpoch, in store: SnapshotStore) throws {
        let incomplete = Corruption(description: "the snapshot \(store.path(id)) is incomplete")
        guard let reader = try store.open(id) else { throw incomplete }
        defer { reader.file.close() }
        guard reader.size <= Self.snapshotBytesMax else {
            throw Corruption(description: "the snapshot \(store.path(id)) is too large")
        }
        var sequence = RecordBatchSequence(try reader.read(at: 0, count: Int(reader.size)))
        var hasFooter = false
        while let batch = try sequence.next() {
            try batch.checkCRC()
            hasFooter =
                try batch.isControl && batch.controlRecords().last?.type == .snapshotFooter
            // The metadata records of the snapshot at offset 0 are bootstrap records, which the log repeats.
            if batch.isControl || id.offset > .zero { try replay(batch) }
        }
        guard hasFooter else { throw incomplete }
        position = id
    }

    private mutating func replayLog(in directory: String, _ fileSystem: any FileSystem) throws {
        let snapshot = position
        var validBytes: Int64 = 0
        var logEnd = Offset.zero
        // `isSuperseded` becomes true if the log does not match the snapshot at the snapshot's end offset. Such a
        // mismatch means that the node crashed while it was replacing its log with the snapshot. The log is then
        // obsolete, so its remaining batches are ignored.
        var isSuperseded = false
        var failure: (any Error)?
        try ReadOnlyLog(in: directory, on: fileSystem).forEachBatch { batch in
            validBytes += Int64(batch.sizeInBytes)
            logEnd = batch.nextOffset
            if batch.baseOffset < snapshot.offset {
                let isDifferent =
                    batch.nextOffset > snapshot.offset
                    || batch.partitionLeaderEpoch != snapshot.epoch
                isSuperseded = batch.nextOffset >= snapshot.offset && isDifferent
            } else if !isSuperseded {
                do { try append(batch) } catch { failure = error }
            }
            return failure == nil && damage == nil
        }
        if let failure { throw failure }
        guard damage == nil,
            try !hasValidTail(in: directory, after: validBytes, endingAt: logEnd, fileSystem)
        else { return }
        (damage, tornBytes) = (
            "the log cannot be read beyond offset \(position.offset.rawValue)", 0
        )
    }

    private mutating func append(_ batch: RecordBatchView) throws {
        // Check the base offset and the leader epoch explicitly, because the batch's checksum covers neither field.
        guard batch.baseOffset == position.offset, batch.partitionLeaderEpoch >= position.epoch
        else {
            damage = "the batch at offset \(position.offset.rawValue) is missing or corrupt"
            return
        }
        try replay(batch)
        position = OffsetAndEpoch(offset: batch.nextOffset, epoch: batch.partitionLeaderEpoch)
    }

    private mutating func replay(_ batch: RecordBatchView) throws {
        timestamp = max(timestamp, batch.maxTimestamp)
        guard !batch.isControl else {
            for control in try batch.controlRecords() where control.type == .kraftVoters {
                var reader = ByteReader(control.value)
                voters = try VotersRecord(from: &reader, version: 0).voters
            }
            return
        }
        var records: [MetadataRecord] = []
        var cursor = try batch.records()
        while let record = try cursor.next() {
            records.append(try MetadataRecord(framed: record.value ?? .empty))
        }
        let end = MetadataPosition(
            lastOffset: batch.lastOffset, term: Term(batch.partitionLeaderEpoch.rawValue),
            timestamp: batch.maxTimestamp)
        try loader.replay(records, endingAt: end)
        // Discard the accumulated changes, which only a running node needs.
        _ = loader.takeUpdate()
    }

    // MARK: The end of the log

    /// Throws if the metadata log is damaged or has lost records at its end.
    ///
    /// A log that has lost its last records looks the same as a log whose last write was interrupted by a crash. To
    /// detect a loss, this method checks whether other files, such as the indexes, refer to offsets beyond the end of
    /// the log.
    package func checkComplete(in logDirectory: String, on fileSystem: any FileSystem)
        throws(QuorumRecoveryError)
    {
        let directory = SnapshotStore(in: logDirectory, on: fileSystem).directory
        let remedy = " If no other copy exists, add --allow-data-loss."
        if let damage { throw Self.unusable(directory, because: damage, remedy: remedy) }
        let impliedEnd: Offset
        let isCleanShutdown: Bool
        do throws(LogError) {
            impliedEnd = try ReadOnlyLog(in: directory, on: fileSystem).impliedEndOffset()
            isCleanShutdown = fileSystem.exists("\(logDirectory)/.kafka_cleanshutdown")
        } catch {
            throw QuorumRecoveryError(
                "The metadata in \(directory) is unreadable: \(error). Nothing was changed.")
        }
        // A broker epoch is the offset of the broker's registration record.
        let registeredAt = Self.brokerEpoch(in: logDirectory, on: fileSystem) ?? -1
        let evidence: String
        if impliedEnd > position.offset {
            evidence = "its indexes or leader epochs reach offset \(impliedEnd.rawValue)"
        } else if registeredAt >= position.offset.rawValue {
            evidence = "its broker registered at offset \(registeredAt)"
        } else if isCleanShutdown, tornBytes > 0 {
            evidence = "its last batch is incomplete although the node shut down cleanly"
        } else {
            return
        }
        throw QuorumRecoveryError(
            "The metadata log in \(directory) is corrupt: it ends at offset \(position.offset.rawValue), but "
                + "\(evidence). Nothing was changed. Recover from another controller or from a broker.\(remedy)"
        )
    }

    /// Returns the broker epoch in the first line of the registration file, or nil if the directory has no such file.
    private static func brokerEpoch(in logDirectory: String, on fileSystem: any FileSystem)
        -> Int64?
    {
        do throws(FileError) {
            let file = try fileSystem.open(
                PathName.join(logDirectory, LogDirectory.registrationFileName), .read)
            defer { file.close() }
            // Parse only the first word, because another word can follow the broker epoch on the first line.
            let words = try file.read(at: 0, count: 20).utf8?.split(whereSeparator: \.isWhitespace)
            return words?.first.flatMap { Int64($0) }
        } catch {
            return nil
        }
    }

    /// Returns true if the log's segments are intact. One incomplete write at the end of the log does not count as
    /// damage. Sets `tornBytes` to the number of bytes after the valid batches.
    private mutating func hasValidTail(
        in directory: String, after validBytes: Int64, endingAt logEnd: Offset,
        _ fileSystem: any FileSystem
    ) throws -> Bool {
        let segments = try fileSystem.list(directory).compactMap { SegmentFileName($0.name) }
            .filter { $0.kind == .log }
        var sizes: [Int64] = []
        for segment in segments {
            let file = try fileSystem.open("\(directory)/\(segment)", .read)
            defer { file.close() }
            sizes.append(try file.size())
        }
        guard let last = segments.last, let lastSize = sizes.last else { return true }
        tornBytes = sizes.reduce(0, +) - validBytes
        guard last.offset <= position.offset, tornBytes <= min(lastSize, Self.tornBytesMax) else {
            return false
        }
        let file = try fileSystem.open("\(directory)/\(last)", .read)
        defer { file.close() }
        let tail = try file.read(at: lastSize - tornBytes, count: Int(tornBytes))
        return Self.isTornWrite(tail, at: max(logEnd, last.offset))
    }

    /// Returns true if a crash during a write can explain `tail`, the invalid bytes at the end of the log. A crash can
    /// leave two patterns:
    ///
    /// - All bytes are zero.
    /// - The bytes are an incomplete batch with the base offset `offset`, and no valid batch follows.
    private static func isTornWrite(_ tail: SharedBytes, at offset: Offset) -> Bool {
        guard tail.count >= RecordBatchHeader.lengthPrefix,
            !(0..<tail.count).allSatisfy({ tail[$0] == 0 })
        else { return true }
        let base = tail.integer(at: RecordBatchHeader.FieldOffset.baseOffset, as: Int64.self)
        let length = tail.integer(at: RecordBatchHeader.FieldOffset.batchLength, as: Int32.self)
        guard base == offset.rawValue, Int(length) + RecordBatchHeader.lengthPrefix > tail.count
        else { return false }
        return !(1..<tail.count).contains { index in
            do throws(RecordBatchError) {
                return try RecordBatchView(tail, at: index).isCRCValid()
            } catch {
                return false  // No batch starts at this position.
            }
        }
    }
}

internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Raft
internal import Records

/// Recovery of the Raft state from disk at startup.
extension RaftDriver {
    /// Reads the log's offsets, epochs and voter history, and loads the newest snapshot.
    static func open(
        _ store: MetadataStore, _ configured: VoterSet
    ) throws(MetadataStoreError) -> (shape: RaftLogState, snapshot: MetadataSnapshot?) {
        var shape = RaftLogState(configuredVoters: configured)
        var newest: MetadataSnapshot?
        let ids = try store.snapshots()
        try restore(&shape, from: store, ids, newest: &newest)
        do throws(MetadataBatchError) {
            try scan(store, from: shape.end) { (run: AppendedBatches) throws(MetadataBatchError) in
                guard shape.accepts(run, in: Term(.max)) else { throw .malformed(run.base) }
                shape.append(run)
            }
        } catch {
            throw .corrupt(path: store.directory, cause: "\(error)")
        }
        shape.synced(shape.syncMark)
        let level = shape.voters.kraftVersion
        if let unsupportedFeature = MetadataVersionCheck.unsupportedFeature(
            of: FeatureName.kraftVersion, at: level)
            ?? MetadataVersionCheck.unsupportedFeature(of: newest?.records ?? [])
        {
            throw .tooNew(path: store.directory, unsupportedFeature: unsupportedFeature)
        }
        return (shape, newest)
    }

    /// Reconciles the start of the log with the snapshots. A log that starts at offset 0 with known initial voters is
    /// read in full. Any other log starts at the oldest snapshot within its range. A log that does not continue the
    /// newest snapshot is discarded.
    private static func restore(
        _ shape: inout RaftLogState, from store: MetadataStore, _ ids: [OffsetAndEpoch],
        newest: inout MetadataSnapshot?
    ) throws(MetadataStoreError) {
        let log = store.log
        var isComplete = log.logStartOffset == .zero && !shape.voters.voters.voters.isEmpty
        if let formatted = ids.first, formatted.offset == .zero {
            let bootstrapSnapshot = try store.load(formatted)
            shape.reset(at: bootstrapSnapshot.file, membership: bootstrapSnapshot.membership)
            isComplete = log.logStartOffset == .zero
        }
        guard
            let (first, last) = try MetadataStore.startingSnapshots(
                among: ids, logStart: log.logStartOffset, in: store.directory)
        else { return }
        let loaded = try store.load(last)
        newest = loaded
        let oldest = first == last ? loaded : try store.load(first)
        do throws(LogError) {
            if !logMatchesSnapshot(last, in: log) {
                shape.reset(at: loaded.file, membership: loaded.membership)
                try store.replaceLog(with: last)
            } else if !isComplete {
                shape.reset(at: oldest.file, membership: oldest.membership)
                try log.advanceLogStart(to: oldest.id.offset)
            }
        } catch {
            throw .log(error)
        }
        for id in ids where id.offset > .zero && id.offset >= shape.start {
            shape.addSnapshot(.init(id: id, bytes: try store.size(of: id)))
        }
    }

    /// Returns true if the log matches the end of `snapshot`. A replica that crashed while installing the leader's
    /// snapshot may have a log that ends earlier, or that has uncommitted records at that offset.
    private static func logMatchesSnapshot(_ snapshot: OffsetAndEpoch, in log: PartitionLog) -> Bool
    {
        guard snapshot.offset <= log.logEndOffset else { return false }
        // The epoch is nil if the log starts exactly at the snapshot's end.
        let epoch = log.epoch(at: snapshot.offset - 1)
        return epoch == nil || epoch == snapshot.epoch
    }

    private static func scan(
        _ store: MetadataStore, from start: Offset,
        _ body: (AppendedBatches) throws(MetadataBatchError) -> Void
    ) throws(MetadataBatchError) {
        var next = start
        while next < store.log.logEndOffset {
            let batches = try read(store, from: next, upTo: store.log.logEndOffset)
                .filter { $0.header.baseOffset >= next }
            guard let run = try MetadataBatchCodec.summarize(of: batches), run.base == next else {
                throw .malformed(next)
            }
            try body(run)
            next = run.end
        }
    }

    static func read(
        _ store: MetadataStore, from start: Offset, upTo end: Offset
    ) throws(MetadataBatchError) -> [RecordBatchView] {
        let bytes: SharedBytes
        do throws(LogError) {
            let slice = try store.log.read(
                from: start, upTo: end, maxBytes: MetadataBatchCodec.batchBytesMax,
                minOneBatch: true)
            bytes = try slice.load()
        } catch {
            throw .unreadable(start, error)
        }
        return try MetadataBatchCodec.split(bytes)
    }
}

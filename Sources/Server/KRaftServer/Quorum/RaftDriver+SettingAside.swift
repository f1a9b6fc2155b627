internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Raft
internal import Records
internal import ServerCore
internal import Telemetry

/// The methods that set aside the records that this node truncates from its metadata log (docs/design/replication.md).
///
/// The truncated records may have been committed. Raft normally protects committed records by never truncating below
/// the high watermark, but a node that has just restarted does not know its high watermark. If the other voters have
/// lost the records, the saved records may be the only copy.
extension RaftDriver {
    private static let setAsideRetryBackoff = Duration.seconds(1)
    /// The longest time for which a leader appends records without committing them. A leader that a majority does not
    /// fetch from resigns well before this time.
    private static let maxUncommittedSpan = Duration.seconds(60)

    /// Sets aside the records from `offset` on, and then calls `remove` with the directory for the whole segments.
    func setAsideTail(from offset: Offset, then remove: @escaping (String?) -> Void) {
        let batches: [RecordBatchView]
        do throws(MetadataBatchError) {
            batches = try Self.read(store, from: offset, upTo: store.log.logEndOffset)
            let isComplete = batches.last?.nextOffset == store.log.logEndOffset
            if isComplete, try !Self.changesMetadata(batches) { return remove(nil) }
        } catch {
            // Records that cannot be decoded are kept too.
            return setAside(.possiblyCommitted, then: remove) { [store] () throws(LogError) in
                try store.log.tail(from: offset)
            }
        }
        let span = batches.first.map { store.log.maxTimestamp - $0.maxTimestamp } ?? .zero
        setAside(span > Self.maxUncommittedSpan ? .committed : .possiblyCommitted, then: remove) {
            [store] () throws(LogError) in try store.log.tail(from: offset)
        }
    }

    /// Sets aside the whole log, which `snapshot` replaces, and then calls `remove` with the segments' directory.
    func setAsideLog(replacedBy snapshot: OffsetAndEpoch, then remove: @escaping (String?) -> Void)
    {
        setAside(store.impact(ofReplacingLogWith: snapshot), then: remove) {
            [store] () throws(LogError) in try store.logAndSnapshot(before: snapshot)
        }
    }

    /// Returns false if the batches contain only the no-op records and leader changes that every failover truncates.
    private static func changesMetadata(_ batches: [RecordBatchView]) throws(MetadataBatchError)
        -> Bool
    {
        for batch in batches {
            for record in try MetadataBatchCodec.decode(batch).records {
                guard case .noOp = record else { return true }
            }
        }
        return try MetadataBatchCodec.summarize(of: batches)?.voterSets.isEmpty == false
    }

    /// Suspends the driver until the records are set aside. On a full disk, it retries until there is space. It
    /// resumes the driver after `remove` has run.
    private func setAside(
        _ impact: SetAsideImpact, then remove: @escaping (String?) -> Void,
        tail: @escaping () throws(LogError) -> LogTail?
    ) {
        isSettingAside = false
        let task: SetAsideCopyTask
        do throws(LogError) {
            guard node.setAside.isEnabled, let found = try tail() else {
                remove(nil)
                return resume()
            }
            task = store.setAsideTask(
                found, impact, now: loop.wallTime, uniqueID: node.world.entropy.next())
        } catch {
            return fail("\(error)")
        }
        let finish = { [self] (error: FileError?) in
            guard !isStopped else { return }
            guard let error else {
                isSettingAside = false
                remove(task.destination)
                node.log.recordsSetAside(task.entry)
                node.setAside.requestScan()
                return resume()
            }
            guard error.kind == .noSpace || error.kind == .notFound else { return fail("\(error)") }
            node.log.setAsideFailed(task.entry, error)
            do throws(FileError) {
                if error.kind == .noSpace { try store.reserve?.release(for: .metadata) }
            } catch {
                return fail("\(error)")
            }
            loop.scheduleTimer(at: loop.now + Self.setAsideRetryBackoff) { [self] in
                guard !isStopped else { return }
                setAside(impact, then: remove, tail: tail)
            }
        }
        isSettingAside = true
        suspend()
        let bound = LoopBound(finish, on: loop)
        flusher.run(task) { error in bound.post { $0(error) } }
    }
}

extension MetadataStore {
    /// Returns the assessment of a log that the leader's `snapshot` replaces. A log that only lagged behind ends below
    /// the snapshot, in the same or an earlier epoch.
    func impact(ofReplacingLogWith snapshot: OffsetAndEpoch) -> SetAsideImpact {
        log.logEndOffset > snapshot.offset || log.latestEpoch ?? .none > snapshot.epoch
            ? .possiblyCommitted : .noLoss
    }

    /// Returns the whole log, together with the newest snapshot before `snapshot`, which the log continues.
    func logAndSnapshot(before snapshot: OffsetAndEpoch) throws(LogError) -> LogTail? {
        guard var tail = log.wholeLog else { return nil }
        if let previous = try files.list().last(where: { $0.offset < snapshot.offset }),
            let reader = try files.open(previous)
        {
            reader.file.close()
            tail.addFile(at: files.path(previous), size: Int(reader.size))
        }
        return tail
    }

    func setAsideTask(
        _ tail: LogTail, _ impact: SetAsideImpact, now: Timestamp, uniqueID: UInt64
    ) -> SetAsideCopyTask {
        var entry = SetAsideEntry(
            .metadataConflict, of: .metadata, topicID: .metadata, offsets: tail.offsets, at: now,
            uniqueID: uniqueID)
        entry.impact = impact
        return SetAsideCopyTask(
            tail, as: entry, in: SetAsideStore(in: logDirectory, on: fileSystem))
    }

    /// Sets the log aside and restarts it at `snapshot`. Blocks on disk I/O, and is used only at startup.
    func replaceLog(with snapshot: OffsetAndEpoch) throws(LogError) {
        let task = try logAndSnapshot(before: snapshot).map { tail in
            setAsideTask(
                tail, impact(ofReplacingLogWith: snapshot), now: openedAt,
                uniqueID: UInt64(snapshot.offset.rawValue))
        }
        try withReserve { () throws(LogError) in
            do throws(FileError) { try task?.run() } catch { throw .file(error) }
        }
        try log.truncateFully(
            andStartAt: snapshot.offset, now: openedAt, movingSegmentsTo: task?.destination)
    }
}

internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Raft
internal import Records
internal import ServerCore
internal import Telemetry

/// Writes the controller's batches from the `AppendQueue` to the metadata log.
extension RaftDriver {
    /// The backoff before the driver writes the queued batches again after the disk was full.
    private static let writeRetryBackoff = Duration.milliseconds(50)

    /// Writes the controller's queued batches to the metadata log. Does nothing while the driver is processing events
    /// of the Raft state machine, or is suspended to wait for work on another thread. A suspended driver calls this
    /// method again when it resumes.
    func writeQueuedBatches() {
        guard !isRunning, !isSuspended, !isStopped, writeRetryTimer == nil, !appendQueue.isEmpty
        else { return }
        do throws(LogError) {
            try writeQueuedBatches { _ in nil }
        } catch  where error.isNoSpace {
            // The disk is full. The controller has already applied the queued records to its state, so they must not be
            // dropped. Keep them queued, and retry the write later.
            node.log.write(.warn, "metadataAppendFailed", peer: store.directory, ["cause": error])
            writeRetryTimer = loop.scheduleTimer(at: loop.now + Self.writeRetryBackoff) {
                [weak self] in
                self?.writeRetryTimer = nil
                self?.writeQueuedBatches()
            }
        } catch {
            fail("\(error)")
        }
    }

    /// Writes the queued batches to the metadata log. Also calls `encode` with the offset that follows these batches.
    /// If `encode` returns a control batch, that batch is written after the queued batches.
    func writeQueuedBatches(then encode: (Offset) -> SharedBytes?) throws(LogError) {
        var written: AppendedBatches?
        try appendQueue.drain { (batches, nextOffset) throws(LogError) in
            let control = encode(batches.isEmpty ? store.log.logEndOffset : nextOffset)
            written = try write(batches + (control.map { [$0] } ?? []))
            return store.log.logEndOffset
        }
        guard let written else { return }
        handleFirst { raft, now, effects in raft.appended(written, now: now, &effects) }
    }

    /// Appends encoded record batches to the metadata log.
    func write(_ batches: [SharedBytes]) throws(LogError) -> AppendedBatches {
        var views: [RecordBatchView] = []
        let end = store.log.logEndOffset
        for bytes in batches {
            do throws(LogError) {
                try appendAtomically(bytes)
            } catch {
                if error.isNoSpace, store.log.logEndOffset > end {
                    try store.log.truncate(to: end, now: loop.wallTime)
                }
                throw error
            }
            do throws(RecordBatchError) {
                views.append(try RecordBatchView(bytes))
            } catch {
                throw .corruptBatch(error)
            }
        }
        do throws(MetadataBatchError) {
            guard let run = try MetadataBatchCodec.summarize(of: views) else {
                preconditionFailure("an append must contain records")
            }
            metrics.appended(end..<store.log.logEndOffset, at: loop.now)
            return run
        } catch {
            preconditionFailure("a locally encoded batch is invalid: \(error)")
        }
    }
}

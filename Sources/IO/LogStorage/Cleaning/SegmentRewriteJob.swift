public import LogDirectories
public import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Synchronization

/// An incremental background rewrite of sealed segments while the log stays in use.
protocol SegmentRewriteTask: Sendable {
    mutating func step() throws(LogError) -> SegmentRewriteJob.Progress
    /// The offset below which all batches read so far were valid.
    var verifiedUpTo: Offset { get }
    /// The output segment that is currently being written.
    var partialOutput: CleanedSegment? { get }
}

/// A compaction of one log, or an `AcceptedLossTask`. A background thread runs a compaction in steps that each read
/// about one megabyte, while the log continues to serve reads and appends.
///
///     mapping ── newest offset of each key ─▶ filtering ── a group is written ─▶ ready ── swapped ─▶ filtering
///                                                └──────────── no group is left ─▶ done
///
/// Each group of adjacent segments becomes one segment (`CleanedSegment`), which the log swaps in on its own event loop
/// (`PartitionLog.replaceSegments`). Truncating or deleting the log closes the job, which prevents any further swap.
public final class SegmentRewriteJob: Sendable {
    /// The result of one step of a compaction.
    public enum Progress: Sendable {
        /// The compaction needs more steps. `bytes` is the amount that this step read and wrote.
        case inProgress(bytes: Int)
        /// A rewritten segment is ready to be swapped into the log with `PartitionLog.replaceSegments`.
        case ready(CleanedSegment, bytes: Int)
        case done(CleanerStats)
        /// The log has cancelled the compaction.
        case closed
    }

    private let fileSystem: any FileSystem
    private let manifest: ManifestFile
    private let state: Mutex<State>

    private struct State {
        /// The compaction task, or nil while a step is running. The step takes the task so that it does not
        /// hold the lock during disk I/O.
        var work: (any SegmentRewriteTask)?
        var isClosed = false
        /// The most recently rewritten segment, until the log swaps it in.
        var waiting: CleanedSegment?
        /// True once renaming the rewritten segment to `.swap` has started, even if it did not complete.
        var isSwapPrepared = false
    }

    init(_ work: any SegmentRewriteTask, _ manifest: ManifestFile, on fileSystem: any FileSystem) {
        self.manifest = manifest
        self.fileSystem = fileSystem
        state = Mutex(State(work: work))
    }

    /// Runs the next step of the compaction. Blocks on disk I/O. After an error the job is closed and the
    /// caller must call `discard`.
    public func step() throws(LogError) -> Progress {
        guard var work = take() else { return .closed }
        let outcome: Result<Progress, LogError>
        do throws(LogError) {
            outcome = .success(try work.step())
        } catch {
            outcome = .failure(error)
        }
        return try storeTask(work, after: outcome)
    }

    /// Takes the rewrite task, so that the calling thread can run a step without holding the lock. Returns nil if the
    /// log has closed the job.
    private func take() -> (any SegmentRewriteTask)? {
        state.withLock { state in
            guard !state.isClosed else { return nil }
            defer { state.work = nil }
            return state.work
        }
    }

    /// Stores the compaction task after a step, and renames a finished segment's files to `.swap`. `close`
    /// may block on these renames, but on no other disk I/O.
    private func storeTask(
        _ work: any SegmentRewriteTask, after outcome: Result<Progress, LogError>
    ) throws(LogError) -> Progress {
        let fileSystem = fileSystem
        let settled = state.withLock { state -> Result<Progress, LogError> in
            state.work = work
            if case .success(.ready(let group, _)) = outcome { state.waiting = group }
            // Errors are ignored once the job is closed, because the source files may have been removed.
            guard !state.isClosed else { return .success(.closed) }
            do throws(LogError) {
                if case .ready(let group, _) = try outcome.get() {
                    state.isSwapPrepared = true
                    manifest.raiseTombstoneRemovalEnd(to: group.tombstoneRemovalEnd)
                    // Record in the log's manifest file that the old segments are about to be replaced. The manifest
                    // lists the batches that the log must contain. Without this update, recovery after a crash would
                    // mistake the replacement for data loss.
                    //
                    // If `group.producers` is set, the new segment only fills the offsets that the log had lost. No
                    // synced data changes in that case, so the update is unnecessary.
                    if group.producers == nil { try manifest.beginSwap(of: group.offsets) }
                    try group.prepareSwap(on: fileSystem)
                }
                return outcome
            } catch {
                state.isClosed = true
                return .failure(error)
            }
        }
        return try settled.get()
    }

    /// The offset below which all batches were valid. It locates the corruption after a failed step.
    public var verifiedUpTo: Offset { state.withLock { $0.work?.verifiedUpTo ?? .zero } }

    var isClosed: Bool { state.withLock { $0.isClosed } }

    /// Records that the log has started to swap the rewritten segment in. The swap can no longer be aborted.
    func markSwapStarted() {
        state.withLock { state in
            state.waiting = nil
            state.isSwapPrepared = false
        }
    }

    /// Prevents further swaps and removes a rewritten segment that is waiting to be swapped in. The result of a running
    /// step is ignored.
    func close() throws(LogError) {
        let waiting = state.withLock { state -> CleanedSegment? in
            state.isClosed = true
            guard state.isSwapPrepared else { return nil }
            state.isSwapPrepared = false
            defer { state.waiting = nil }
            return state.waiting
        }
        guard let waiting else { return }
        try waiting.abortSwap(on: fileSystem)
        manifest.endSwap()
    }

    /// Removes the files that an abandoned compaction has written. Blocks on disk I/O.
    public func discard() throws(LogError) {
        let groups = state.withLock { state -> [CleanedSegment] in
            defer { state.waiting = nil }
            return [state.work?.partialOutput, state.waiting].compactMap { $0 }
        }
        for group in groups { try group.discard(on: fileSystem) }
    }
}

/// The statistics of a finished compaction.
public struct CleanerStats: Hashable, Sendable {
    /// All records below this offset have been compacted.
    public var cleanedUpTo: Offset
    public var bytesRead = 0
    public var bytesWritten = 0
    public var keys = 0
}

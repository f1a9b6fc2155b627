import Model
import TestSupport

@testable import Replication

/// A model of a replica, its disks and the driver of its `LogReplacement`. Each method returns all possible outcomes.
///
/// The model checks after each change on disk what a startup would find if the power failed at that moment.
struct ReplacementModel: Hashable {
    private typealias Effect = LogReplacement.Effect

    /// The name of a log's directory. A retired log is a `-delete` directory with the unique ID of its future log.
    private enum Name { case partition, future, hidden, retired }

    private struct Log: Hashable {
        var name: Name
        /// The earlier names, which a power loss can restore until the parent directory is synced.
        var earlierNames: Set<Name> = []
        var records = 0
        var syncedRecords = 0

        var possibleNames: Set<Name> { earlierNames.union([name]) }

        mutating func rename(to new: Name, syncs: Bool) {
            earlierNames = syncs ? [] : possibleNames
            name = new
        }
    }

    /// The asynchronous operation of the future log.
    private enum Operation { case step, comparison, lastSync }

    /// A time at which a leader section that began at time zero has paused for too long.
    private static let stalled = at(1_000)
    /// A time at which every backoff has expired.
    private static let later = at(100_000)

    private(set) var state = LogReplacement.idle
    /// The first broken invariant.
    private(set) var violation: String?
    /// The number of further requests and faults that the sequence may have.
    var budget: Int
    /// The current log. All its records are synced and acknowledged.
    private var current = Log(name: .partition, records: 1, syncedRecords: 1)
    private var future: Log?
    /// True while the old log of a finished move awaits the sync of the last rename.
    private var hasRetiredLog = false
    private var inFlight: Operation?
    private var isTruncating = false
    private var isDamaged = false

    init(budget: Int) { self.budget = budget }

    var hasEnded: Bool {
        state == .halfSwapped || state == .idle && future == nil && !hasRetiredLog
    }

    // MARK: Events

    /// Returns the outcomes of each event that happens by itself, including the faults that the budget permits.
    func progress() -> [Self] {
        var next: [Self] = []
        if isTruncating {
            next += with {
                $0.isTruncating = false
                $0.current = Log(name: $0.current.name, earlierNames: $0.current.earlierNames)
            }.send { $0.logTruncated() }
        }
        if let inFlight { next += with { $0.inFlight = nil }.complete(inFlight) }
        if hasRetiredLog {
            next.append(with { ($0.current.earlierNames, $0.hasRetiredLog) = ([], false) })
        }
        return next + poll()
    }

    /// Returns the outcomes of each request or fault that can arrive between two turns of the event loop.
    func disturbances() -> [Self] {
        withFault { model in
            var next = [1, 2].flatMap { number in
                model.send {
                    $0.moveRequested(to: .directory(DirectoryID(UUID(high: 1, low: number))))
                }
            }
            next += model.send { $0.moveRequested(to: .currentDirectory) }
            next += model.with { $0.isDamaged = true }.send { $0.rebuildRequired() }
            next += model.with { $0.isDamaged = false }.send { $0.rebuildEnded() }
            next += model.send { $0.compactionMissed(below: Offset(Int64(current.records))) }
            next += model.send { $0.leaderResponded(highWatermark: .zero) }
            next += model.send { $0.attemptAbandoned() }
            next += model.send { $0.cancelled() }
            next += model.send { $0.logTruncated() }
            guard !state.isSwapping, !isTruncating else { return next }
            next.append(model.with { $0.isTruncating = true })
            next.append(
                model.with {
                    $0.current.records += 1
                    $0.current.syncedRecords += 1
                })
            return next
        }
    }

    private func poll() -> [Self] {
        guard state.needsRebuild else { return [] }
        guard isDamaged else { return send { $0.rebuildEnded() } }
        guard state.isAttemptDue(logEnd: .zero, now: Self.later) else { return [] }
        let deferred = withFault { model in
            model.send { $0.attemptDeferred(hasSpace: false, isQueued: true, now: .zero) }
        }
        guard state.admitsAttempt(isLogDamaged: true), !isTruncating else { return deferred }
        return [false, true].flatMap { keepsIntactRecords in
            send { $0.attemptStarted(keepsIntactRecords: keepsIntactRecords, now: .zero) }
        } + deferred
    }

    private func complete(_ operation: Operation) -> [Self] {
        let end = Offset(Int64(current.records))
        let failures = withFault { $0.sourceFailed() + $0.targetFailed() }
        switch operation {
        case .step:
            return step(at: .zero) + failures
                + withFault { $0.step(at: Self.stalled) + $0.step(at: .zero, untrustedEnd: end) }
        case .comparison:
            return send {
                $0.matchedLeader(
                    highWatermark: end, logEnd: end, isCompactedAboveHighWatermark: false)
            } + withFault { $0.send { $0.fetchFailed(backsOff: true) } + $0.targetFailed() }
        case .lastSync:
            let synced = with { $0.future?.syncedRecords = future?.records ?? 0 }
            return synced.send { $0.futureLogCompleted(.delete) } + failures
                + synced.withFault { $0.send { $0.futureLogCompleted(.refuse) } }
        }
    }

    private func step(at now: Instant, untrustedEnd: Offset = .zero) -> [Self] {
        send {
            $0.stepBegan(
                futureLogEnd: Offset(Int64(future?.records ?? 0)),
                logEnd: Offset(Int64(current.records)), untrustedEnd: untrustedEnd, now: now)
        }
    }

    private func sourceFailed() -> [Self] {
        with { $0.inFlight = .step }.send { $0.swapInterrupted() }
    }

    private func targetFailed() -> [Self] {
        send { $0.swapInterrupted() }.flatMap { $0.send { $0.failed(.noSpace, now: .zero) } }
    }

    // MARK: Effects

    private func send(_ event: (inout LogReplacement) -> [Effect]) -> [Self] {
        var next = self
        let effects = event(&next.state)
        return next.perform(effects[...])
    }

    private func perform(_ effects: ArraySlice<Effect>) -> [Self] {
        guard let effect = effects.first else { return [self] }
        let later = perform(effect).flatMap { $0.perform(effects.dropFirst()) }
        guard case .swap(let step) = effect else { return later }
        return later + withFault { $0.fail(step) }
    }

    private func perform(_ effect: Effect) -> [Self] {
        switch effect {
        case .pollRebuild, .reportObstacle, .notifyFetcher, .installFutureLog: return [self]
        case .restartMove(let target): return send { $0.moveRequested(to: .directory(target)) }
        case .createFutureLog(let destination):
            let created = with {
                $0.require(future == nil, "a replica has at most one future log")
                $0.future = Log(name: destination == .currentDirectory ? .hidden : .future)
            }
            return created.step(at: .zero)
                + withFault { $0.send { $0.creationFailed(.noSpace, now: .zero) } }
        case .scheduleStep, .releaseLeader: return [starting(.step)]
        case .compareWithLeader: return [starting(.comparison)]
        case .readLeaderSection(let offsets):
            return with { $0.future?.records += 1 }.starting(.step).send {
                $0.sectionCopied(upTo: offsets.lowerBound.next, highWatermark: .zero, now: .zero)
            }
        case .copyChunk where current.records - (future?.records ?? 0) > 1:
            return [with { $0.future?.records += 1 }.starting(.step)]
        case .copyChunk: return send { $0.caughtUp(isLogTruncating: isTruncating) }
        case .truncateFutureLog:
            let records = min(future?.records ?? 0, current.records)
            // An invalidated sync continues with a step.
            let next = inFlight == .lastSync ? .step : inFlight
            return [with { $0.future?.records = records }.with { $0.inFlight = next }]
        case .completeFutureLog:
            return [with { $0.future?.records = current.records }.starting(.lastSync)]
        case .swap(let step):
            let next = applying(step, isSynced: true)
            guard case .promote = step else { return [next] }
            return next.send { $0.futureLogPromoted() }
        case .removeOldLog(_, let awaitsSync):
            return [
                with {
                    $0.current = future ?? current
                    ($0.future, $0.hasRetiredLog) = (nil, awaitsSync)
                    // Only a move awaits a sync, and only a rebuild repairs the log.
                    $0.isDamaged = isDamaged && awaitsSync
                    $0.require($0.current.syncedRecords == current.records, "a swap loses nothing")
                }
            ]
        case .deleteFutureLog:
            return [
                with {
                    $0.require(future != nil, "only an existing future log is deleted")
                    ($0.future, $0.inFlight) = (nil, nil)
                }
            ]
        case .leaveFutureLog: return [with { $0.inFlight = nil }]
        }
    }

    /// Applies a step of the swap. If `isSynced` is false, the step's rename has succeeded but its sync has failed.
    private func applying(_ step: LogReplacement.SwapStep, isSynced: Bool) -> Self {
        with {
            $0.require(!isTruncating, "the logs are not swapped during a truncation")
            switch step {
            case .writeMoveMarker: break
            case .markComplete: $0.future?.rename(to: .future, syncs: isSynced)
            case .retireOldLog: $0.current.rename(to: .retired, syncs: isSynced)
            case .promote(let syncs): $0.future?.rename(to: .partition, syncs: syncs && isSynced)
            case .demote: $0.future?.rename(to: .future, syncs: false)
            case .restoreOldLog: $0.current.rename(to: .partition, syncs: isSynced)
            case .unmarkComplete: $0.future?.rename(to: .hidden, syncs: false)
            }
        }
    }

    /// Fails `step` before and after its rename.
    private func fail(_ step: LogReplacement.SwapStep) -> [Self] {
        guard step != .demote, step != .unmarkComplete else { return [] }
        return [self, applying(step, isSynced: false)].flatMap { model in
            model.send {
                $0.swapFailed(at: step, isOldLogRenamed: model.current.name != .partition)
            }
        }.flatMap { model -> [Self] in
            if case .promote = step { return model.targetFailed() }
            return model.state == .halfSwapped ? [model] : model.sourceFailed()
        }
    }

    private func starting(_ operation: Operation) -> Self {
        with {
            $0.require(future != nil && inFlight == nil, "a future log has one operation in flight")
            $0.inFlight = operation
        }
    }

    private func withFault(_ outcomes: (Self) -> [Self]) -> [Self] {
        budget > 0 ? outcomes(with { $0.budget -= 1 }) : []
    }

    // MARK: Crashes

    private func with(_ change: (inout Self) -> Void) -> Self {
        var next = self
        change(&next)
        next.require(next.survivesCrash, "a startup finds a complete log")
        return next
    }

    private mutating func require(_ condition: Bool, _ invariant: String) {
        if !condition, violation == nil { violation = "\(invariant): \(self)" }
    }

    /// True if a startup finds a log with all acknowledged records, whichever unsynced renames a power loss undoes. The
    /// rules are those of `InterruptedSwaps`: only the name of a retired log proves that a future log is complete.
    private var survivesCrash: Bool {
        current.possibleNames.allSatisfy { name in
            if name == .partition || name == .future && hasRetiredLog { return true }
            guard name == .retired, let future else { return false }
            return future.syncedRecords == current.records
                && future.possibleNames.isSubset(of: [.partition, .future])
        }
    }
}

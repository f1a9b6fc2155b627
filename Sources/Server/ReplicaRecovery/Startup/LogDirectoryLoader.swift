internal import Configuration
internal import Health
internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Synchronization
internal import Telemetry

/// A loader that opens the logs of one directory on several threads. Each thread takes the next log when it has
/// finished a log, so a large log does not delay the other logs.
final class LogDirectoryLoader: Sendable {
    /// The logs and segments of one directory that remain to be loaded.
    struct RemainingWork: Equatable, Sendable {
        var logs = 0
        /// For each thread, the number of segments left to recover in its current log.
        var segments: [Int]

        var isEmpty: Bool { logs == 0 }
    }

    private struct State {
        var next = 0
        var running = 0
        var recovered = 0
        var failure: LogError?
        var remaining: RemainingWork
        /// The replayed journals of all log directories.
        var journals: [JournalRecovery] = []
        /// The log directories that have an undamaged journal.
        var replayedDirectories: Set<DirectoryID> = []
    }

    private let open: LockedLogDirectory
    private let node: Node
    private let log: Log
    private let threads: [any Flusher]
    /// The startup time, which is used as the creation time of empty segments.
    private let now: Timestamp
    private let state: Mutex<State>

    init(_ open: LockedLogDirectory, threads count: Int, node: Node, now: Timestamp) {
        self.now = now
        self.open = open
        self.node = node
        log = node.logging.log("storage")
        let fileSystem = node.world.fileSystem
        threads =
            [open.handle.background]
            + (1..<max(1, count)).map { _ in fileSystem.makeFlusher(for: open.handle.path) }
        state = Mutex(
            State(remaining: RemainingWork(segments: Array(repeating: 0, count: max(1, count)))))
    }

    var remaining: RemainingWork { state.withLock { $0.remaining } }

    /// Receives each opened log, or nil for a log in an unsupported format, which is left untouched.
    typealias OpenHandler = @Sendable (TopicPartition, PartitionLog?) -> Void

    /// Calls `opened` for each log and then `finished`, on any of the loading threads.
    func run(
        _ contents: LogDirectory.Contents, after journals: [JournalRecovery],
        of replayedDirectories: Set<DirectoryID>,
        opened: @escaping OpenHandler,
        finished: @escaping @Sendable (LogError?) -> Void
    ) {
        let count = contents.logs.count
        let isClean = contents.cleanShutdown != nil
        log.info(
            "logsFound",
            ["directory": open.handle.path, "logs": count, "isCleanShutdown": isClean])
        state.withLock { state in
            state.remaining.logs = count
            state.running = threads.count
            state.journals = journals
            state.replayedDirectories = replayedDirectories
        }
        let finish: @Sendable () -> Void = { [self] in
            let ended = state.withLock { state -> State? in
                state.running -= 1
                return state.running == 0 ? state : nil
            }
            guard let ended else { return }
            if !isClean, count > 0, ended.failure == nil {
                log.info(
                    "logsRecovered",
                    ["directory": open.handle.path, "logs": count, "checked": ended.recovered])
            }
            finished(ended.failure)
        }
        for index in threads.indices { loadNext(index, contents, opened, finish) }
    }

    /// Opens logs one at a time on thread `index` until none are left.
    private func loadNext(
        _ index: Int, _ contents: LogDirectory.Contents, _ opened: @escaping OpenHandler,
        _ finish: @escaping @Sendable () -> Void
    ) {
        threads[index].perform { [self] in
            let next = state.withLock { state -> Int? in
                guard state.failure == nil, state.next < contents.logs.count else { return nil }
                defer { state.next += 1 }
                return state.next
            }
            guard let next else { return finish() }
            let (name, path) = contents.logs[next]
            do throws(LogError) {
                let partitionLog = try openLog(name, path, contents, index)
                opened(name, partitionLog)
            } catch .oldFormat {
                log.error(
                    "logOpenFailed", ["partition": name, "cause": LogError.oldFormat(path: path)])
                opened(name, nil)
            } catch {
                state.withLock { $0.failure = $0.failure ?? error }
            }
            state.withLock { state in
                state.remaining.logs -= 1
                state.remaining.segments[index] = 0
            }
            loadNext(index, contents, opened, finish)
        }
    }

    private func openLog(
        _ name: TopicPartition, _ path: String, _ contents: LogDirectory.Contents, _ index: Int
    ) throws(LogError) -> PartitionLog {
        var salvage = SalvagePolicy(
            store: SetAsideStore(in: open.handle.path, on: node.world.fileSystem),
            highWatermark: contents.highWatermarks[name] ?? .zero, keepsCorruptRanges: true)
        salvage.reportRemoval = log.removalDecided
        var configuration = LogConfiguration()
        configuration.adoptsRemoteSegments = node.configuration.settings.isTieredStorageEnabled
        var history = contents.checkpointState(of: name)
        history.replayedJournals = state.withLock { $0.replayedDirectories }
        for journal in state.withLock({ $0.journals }) {
            journal.addEvidence(aboutLogAt: path, to: &history)
        }
        let opened = try PartitionLog.open(
            name, topicID: nil, in: path, configuration: configuration,
            history: history,
            salvage: salvage, newID: LogIdentity(UUID.random { node.world.entropy.next() }),
            on: node.world.fileSystem, now: now
        ) { [self] remaining in
            state.withLock { $0.remaining.segments[index] = remaining }
        }
        if let damage = opened.recoveryReport.manifestDamage {
            log.manifestRebuilt(of: name, damage)
        }

        if opened.recoveryReport.wasRecovered { reportRecovery(of: opened, name) }
        return opened
    }

    private func reportRecovery(of opened: PartitionLog, _ name: TopicPartition) {
        state.withLock { $0.recovered += 1 }
        let opening = opened.recoveryReport
        log.debug("recoveryPlanned", ["partition": name, "branches": opening.branchNames])
        for range in opened.health.damagedRanges where range.cause == .corrupt {
            log.warn(
                "corruptBatchKept",
                [
                    "partition": name, "offset": range.offsets.lowerBound.rawValue,
                    "remedy": Remedy.forDamagedRecords(of: name, on: nil).text,
                ])
        }
        for entry in opening.setAside { log.recordsSetAside(entry) }
        // Intact logs are only counted, because there may be thousands.
        guard opening.truncatedBytes > 0 || opening.segmentsRemoved > 0 else { return }
        log.info(
            "logRecovered",
            [
                "partition": name, "logEnd": opened.logEndOffset.rawValue,
                "bytesCutOff": opening.truncatedBytes, "segmentsRemoved": opening.segmentsRemoved,
                "fault": opening.firstCorruption ?? "none",
            ])
    }
}

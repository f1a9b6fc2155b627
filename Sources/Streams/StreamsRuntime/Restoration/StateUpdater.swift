internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The companion of a processing thread that restores its active tasks, and keeps its standby and warm-up tasks up to
/// date (KIP-869, Kafka's `DefaultStateUpdater`). The updater runs on its own event loop.
///
/// The thread hands a `TaskRestoration` to the updater, and does not access the task's stores until the updater returns
/// it. The updater returns each restoration exactly once: when it is complete, when its local state is invalid, when
/// the thread removes it, or after an error.
final class StateUpdater {
    /// A message from the updater to its processing thread.
    enum Report {
        case progress([StreamTaskID: RestorationProgress])
        /// The thread owns these restorations again. After an error, their uncommitted writes must be discarded.
        case returned([TaskRestoration], error: (any Error)?)
    }

    /// The interval at which the updater refreshes the end offsets of standby tasks and reports its progress.
    private static let tickInterval = Duration.milliseconds(100)

    private let options: RuntimeOptions
    private let runtime: ClientRuntime
    private let receiver: LoopBound<(Report) -> Void>
    private let makeReader: (_ wake: @escaping () -> Void) -> ChangelogReader
    private lazy var reader = makeReader { [weak self] in self?.wake() }
    private var restorations: [TaskRestoration] = []
    private var reportedProgress: [StreamTaskID: RestorationProgress] = [:]
    private var timer: TimerID?
    private var nextTick = Instant.zero
    private var nextCommit = Instant.zero

    fileprivate init(
        thread: Int, settings: InstanceSettings, runtime: ClientRuntime,
        receiver: LoopBound<(Report) -> Void>
    ) {
        options = settings.runtime
        self.runtime = runtime
        self.receiver = receiver
        let log = ThrottledLog(settings, thread: thread, loop: runtime.loop)
        makeReader = {
            ChangelogReader(
                thread: thread, settings: settings, runtime: runtime, log: log, wake: $0)
        }
    }

    private var now: Instant { runtime.loop.now }

    /// Returns a task's restoration, or nil if the updater has already returned it to the thread.
    func restoration(of id: StreamTaskID) -> TaskRestoration? {
        restorations.first { $0.id == id }
    }

    // MARK: Commands from the thread

    fileprivate func add(_ restoration: TaskRestoration) {
        restorations.append(restoration)
        assignChangelogs()
        wake()
    }

    /// Commits the records that a task has applied, and returns the task's restoration to the thread.
    func remove(_ id: StreamTaskID) {
        guard let restoration = restoration(of: id) else { return }
        do {
            try restoration.restorer.commit()
            giveBack([restoration])
        } catch {
            giveBack([restoration], error: error)
        }
    }

    /// Sets the committed offsets up to which a standby task may restore its stores from source topics.
    func limitSourceTopics(of id: StreamTaskID, to offsets: [TopicPartition: CommittedOffset]) {
        restoration(of: id)?.limitSourceTopics(to: offsets)
        assignChangelogs()
    }

    /// Returns the tasks whose changelog was deleted and created again, so that the thread deletes their local state.
    /// Fetches cannot reveal every recreation, because a store that has reached its limit in a source topic does not
    /// fetch.
    func checkTopicIDs(_ ids: [String: TopicID]) {
        for cursor in restorations.flatMap(\.cursors) {
            cursor.checkTopicID(ids[cursor.partition.topic.text] ?? .zero)
        }
        giveBack(restorations.filter(\.isInvalid))
    }

    fileprivate func close() {
        if let timer = timer.take() { runtime.loop.cancelTimer(timer) }
        reader.close()
    }

    // MARK: Restoration loop

    private func wake() { schedule(at: now) }

    private func schedule(at deadline: Instant) {
        if let pending = timer.take() { runtime.loop.cancelTimer(pending) }
        guard !restorations.isEmpty else { return }
        timer = runtime.loop.scheduleTimer(at: deadline) { [weak self] in self?.runLoopIteration() }
    }

    private func runLoopIteration() {
        timer = nil
        let isTick = now >= nextTick
        if isTick { nextTick = now + Self.tickInterval }
        do {
            let advanced = try reader.poll()
            for restoration in restorations where !restoration.isInvalid {
                publishProgress(of: restoration, advanced: advanced, isTick: isTick)
            }
            giveBack(restorations.filter(\.isInvalid))
            try commitIfDue()
            giveBack(restorations.filter(\.isComplete))
            if isTick { reportProgress() }
            schedule(at: advanced.isEmpty ? nextTick : now)
        } catch {
            giveBack(restorations, error: error)
        }
    }

    /// Refreshes the end offsets of a standby task, and emits the events for the cursors that have advanced.
    private func publishProgress(
        of restoration: TaskRestoration, advanced: [ChangelogCursor], isTick: Bool
    ) {
        let cursors = restoration.cursors.filter { cursor in advanced.contains { $0 === cursor } }
        guard restoration.role != .active else {
            for cursor in cursors { options.onEvent(.batchRestored(cursor.progress)) }
            return
        }
        for cursor in isTick ? restoration.cursors : cursors where !cursor.isBounded {
            // A lagging replica can report an end offset below the position, which must not invalidate the local state.
            cursor.endOffset = reader.fetchedEndOffset(of: cursor).map {
                max($0, cursor.position ?? 0)
            }
        }
        for cursor in cursors { options.onEvent(.standbyUpdated(cursor.progress)) }
    }

    /// Commits the stores once per commit interval, when their writes together reach the memory limit, and before a
    /// complete restoration returns to the thread.
    private func commitIfDue() throws {
        let bytes = restorations.reduce(0) { $0 + $1.state.uncommittedBytes }
        let isDue = now >= nextCommit
        if isDue { nextCommit = now + options.effectiveCommitInterval }
        for restoration in restorations
        where isDue || bytes >= restoration.uncommittedBytesMax || restoration.isComplete {
            try restoration.restorer.commit()
        }
    }

    private func reportProgress() {
        let progress = Dictionary(restorations.map { ($0.id, $0.progress) }) { $1 }
        guard progress != reportedProgress else { return }
        reportedProgress = progress
        send(.progress(progress))
    }

    private func assignChangelogs() { reader.assign(restorations.flatMap(\.cursors)) }

    /// Returns restorations to the thread. The updater must not access them afterwards.
    private func giveBack(_ returned: [TaskRestoration], error: (any Error)? = nil) {
        guard !returned.isEmpty else { return }
        restorations.removeAll { restoration in returned.contains { $0 === restoration } }
        reportedProgress = [:]
        assignChangelogs()
        send(.returned(returned, error: error))
    }

    private func send(_ report: Report) {
        let message = LoopBound(report, on: receiver.loop)
        receiver.post { $0(message.take()) }
    }
}

/// A processing thread's reference to its `StateUpdater`. Commands reach the updater in the order of their calls.
struct StateUpdaterHandle {
    private final class Holder { var updater: StateUpdater? }

    private let holder: LoopBound<Holder>

    /// Starts the updater of a processing thread. `receiver` gets the updater's reports on that thread's event loop.
    init(thread: Int, context: InstanceContext, receiver: LoopBound<(StateUpdater.Report) -> Void>)
        throws
    {
        let runtime = try context.environment.stateUpdaterLoop(thread)
        holder = LoopBound(Holder(), on: runtime.loop)
        holder.post {
            $0.updater = StateUpdater(
                thread: thread, settings: context.settings, runtime: runtime, receiver: receiver)
        }
    }

    /// Hands a restoration to the updater. The caller must not access it until the updater has returned it.
    func add(_ restoration: TaskRestoration) {
        let sent = LoopBound(restoration, on: holder.loop)
        post { $0.add(sent.take()) }
    }

    func post(_ command: @escaping @Sendable (StateUpdater) -> Void) {
        holder.post { $0.updater.map(command) }
    }

    /// Stops the updater, which must have returned all restorations.
    func close() { holder.post { $0.updater.take()?.close() } }
}

internal import ClientRuntime
internal import Model
internal import Ports
package import StreamsCore

/// The options for shutting down an instance (KIP-812, KIP-1153).
public struct CloseOptions: Hashable, Sendable {
    /// Whether the instance leaves its group, so that its tasks move to other instances at once. If false, the tasks
    /// stay assigned until the session timeout, so a quick restart with the same state directory causes no rebalance.
    public var leavesGroup: Bool
    /// The time within which the threads must commit and stop.
    public var timeout: Duration

    /// Creates shutdown options. By default, the instance leaves its group and has 30 seconds to stop.
    public init(leavesGroup: Bool = true, timeout: Duration = .seconds(30)) {
        self.leavesGroup = leavesGroup
        self.timeout = timeout
    }
}

/// One instance of an application (Kafka's `KafkaStreams`). The instance runs on the control loop, and connects each
/// processing thread with its group member. The instance and the threads communicate only by posting messages.
package final class StreamsInstance {
    /// The holder of a `StreamThread`, which only that thread's event loop may access.
    final class ThreadHolder { var thread: StreamThread? }

    final class ThreadHandle {
        let cell: LoopBound<ThreadHolder>
        let member: GroupMember
        var lastReport: Instant
        var isStopping = false
        var onRemoved: ((Result<Int, any Error>) -> Void)?

        init(cell: LoopBound<ThreadHolder>, member: GroupMember, now: Instant) {
            self.cell = cell
            self.member = member
            lastReport = now
        }

        func post(_ command: @escaping @Sendable (StreamThread) -> Void) {
            cell.post { holder in
                guard let thread = holder.thread else { return }
                thread.betweenIterations { command(thread) }
            }
        }
    }

    let plan: TopologyPlan
    let settings: InstanceSettings
    let environment: InstanceEnvironment
    let status: InstanceStatus
    let log: ThrottledLog
    let cluster: LoopAdmin
    /// The handles of the processing threads, by thread index.
    var threads: [Int: ThreadHandle] = [:]
    /// The data that the threads share, or nil until the source patterns are resolved.
    var context: InstanceContext?
    var isPaused = false
    private(set) var state = ApplicationState.created
    private(set) var closeOptions = CloseOptions()
    private(set) var stopsApplication = false
    /// True once the topology has passed the checks for orphaned state, so that the threads may join the group.
    private(set) var mayJoinGroup = false
    private var directory: StateDirectory?
    private var failure: (any Error)?
    private var closeTimer: TimerID?
    private let onStopped: ((any Error)?) -> Void

    /// Creates an instance on the control loop. `onStopped` receives the error that stopped the instance, or nil.
    package init(
        plan: TopologyPlan, settings: InstanceSettings, environment: InstanceEnvironment,
        status: InstanceStatus,
        onStopped: @escaping ((any Error)?) -> Void
    ) {
        self.plan = plan
        self.settings = settings
        self.environment = environment
        self.status = status
        self.onStopped = onStopped
        log = ThrottledLog(settings, loop: environment.control.loop)
        cluster = .forStreams(
            settings.client(.mainConsumer, suffix: "member"), runtime: environment.control
        )
    }

    var loop: any EventLoop { environment.control.loop }
    var isActive: Bool { state == .rebalancing || state == .running }

    // MARK: Starting

    package func start() {
        guard state == .created else { return }
        setState(.rebalancing)
        do {
            let directory = try StateDirectory(settings, fileSystem: environment.fileSystem)
            self.directory = directory
            let processID = try directory.loadProcessID(entropy: environment.control.entropy)
            let summary = StateSummary(plan)
            if let orphans = try directory.checkTopology(
                summary, allowsOrphans: settings.runtime.allowsOrphanedState)
            {
                log.write(
                    .warning, .stateOrphaned,
                    "The topology abandons some of its earlier state:\n\(orphans)")
            }
            checkInternalTopics { [weak self] in self?.joinGroup(saving: summary) }
            resolveInputTopics { [weak self] in
                self?.startThreads($0, directory: directory.path, processID: processID)
            }
        } catch {
            fail(error)
        }
    }

    /// Saves the topology's state summary and lets the threads join the group. This happens only after the topology
    /// checks, so that a rejected topology replaces neither the saved summary nor the group's topology.
    private func joinGroup(saving summary: StateSummary) {
        do {
            try directory?.save(summary)
        } catch {
            return fail(error)
        }
        mayJoinGroup = true
        for index in threads.keys.sorted() { threads[index]?.member.start() }
    }

    private func startThreads(_ declared: [Int: [String]], directory: String, processID: String) {
        context = InstanceContext(
            plan: plan, declaredTopics: declared, settings: settings, environment: environment,
            status: status,
            directory: directory, processID: processID)
        do {
            for _ in 0..<settings.runtime.threadCount { try addThread() }
            checkForBlockedThreads()
        } catch {
            fail(error)
        }
    }

    func setState(_ new: ApplicationState) {
        guard new != state else { return }
        let old = state
        state = new
        status.update { $0.metrics.state = new }
        log.write(
            .info, .stateChanged, about: LogFields(state: "\(new)"), "The state is now \(new).")
        settings.runtime.onEvent(.stateChanged(from: old, to: new))
    }

    // MARK: Stopping

    /// Commits, stops all threads and calls `onStopped`.
    package func close(_ options: CloseOptions) {
        guard isActive || state == .created else { return }
        closeOptions = options
        setState(.stopping)
        for index in threads.keys.sorted() { stopThread(index) }
        closeTimer = loop.scheduleTimer(at: loop.now + options.timeout) { [weak self] in
            self?.handleCloseTimeout()
        }
        finishIfStopped()
    }

    /// Stops the instance because of an error. `onStopped` receives only the first error.
    func fail(_ error: any Error, stopsApplication: Bool = false) {
        guard state != .stopped, state != .failed, failure == nil else { return }
        failure = error
        self.stopsApplication = stopsApplication
        log.write(
            .error, .instanceFailed, about: LogFields(error: error),
            "The instance is stopping because of an error. \(error)")
        close(CloseOptions())
    }

    private func handleCloseTimeout() {
        let running = status.current.metrics.threads.map(\.index).filter {
            threads[$0]?.member.isClosing == false
        }
        if !running.isEmpty {
            failure =
                failure
                ?? ApplicationError(
                    .timedOut,
                    "Threads \(running) did not stop in time. A processor is blocked, or the brokers are "
                        + "unreachable. The records since their last commit will be processed again."
                )
        }
        for index in threads.keys.sorted() where threads[index]?.member.isClosing == false {
            // The thread stops as soon as it runs again, and `finishIfStopped` then unlocks the state directory.
            threads[index]?.post { $0.handleMembershipLost() }
        }
        finishShutdown()
    }

    func finishIfStopped() {
        guard threads.isEmpty, !isActive else { return }
        directory.take()?.unlock()
        if state == .stopping { finishShutdown() }
    }

    private func finishShutdown() {
        if let timer = closeTimer.take() { loop.cancelTimer(timer) }
        setState(failure == nil ? .stopped : .failed)
        for handle in threads.values {
            handle.onRemoved.take()?(
                .failure(ApplicationError(.timedOut, "The processing thread did not stop in time."))
            )
        }
        // Close the cluster client later, because this method can run inside one of its callbacks.
        loop.atEndOfIteration { [self] in
            cluster.close()
            onStopped(failure)
        }
    }
}

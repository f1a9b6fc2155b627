internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods with which an instance starts and stops its processing threads and their group members.
extension StreamsInstance {
    /// Starts a thread with the lowest unused index, and returns that index.
    @discardableResult
    package func addThread() throws -> Int {
        guard isActive, let context,
            let index = (1...RuntimeOptions.threadsMax).first(where: { threads[$0] == nil })
        else {
            throw ApplicationError(
                .invalidState,
                "Adding a thread requires a running application with fewer than \(RuntimeOptions.threadsMax) threads."
            )
        }
        let runtime = try environment.processingLoop(index)
        let member = try GroupMember(thread: index, context: context, cluster: cluster)
        let handle = ThreadHandle(
            cell: LoopBound(ThreadHolder(), on: runtime.loop), member: member, now: loop.now)
        threads[index] = handle
        let instance = LoopBound(self, on: loop)
        handle.cell.post { [isPaused] cell in
            cell.thread = StreamThread(index: index, context: context, runtime: runtime) { report in
                instance.post { $0.handleThreadReport(report, from: index) }
            }
            cell.thread?.isPaused = isPaused
        }
        member.onEffect = { [weak self] in self?.performMembershipEffect($0, for: index) }
        if mayJoinGroup { member.start() }
        publishThreadMetrics(ThreadMetrics(index: index), ofThread: index)
        divideMemoryLimits()
        return index
    }

    /// Stops the thread with the highest index, and passes that index to `then` once the thread has left the group.
    package func removeThread(then: @escaping (Result<Int, any Error>) -> Void) throws {
        let running = threads.filter { !$0.value.isStopping }.keys
        guard isActive, running.count > 1, let index = running.max() else {
            throw ApplicationError(
                .invalidState,
                "A thread can be removed only from a running application with several threads.")
        }
        threads[index]?.onRemoved = then
        stopThread(index)
    }

    /// Suspends or resumes processing and punctuation. Commits, restoration and heartbeats continue (KIP-834).
    package func setPaused(_ isPaused: Bool) {
        self.isPaused = isPaused
        for index in threads.keys.sorted() { threads[index]?.post { $0.isPaused = isPaused } }
    }

    func stopThread(_ index: Int) {
        threads[index]?.isStopping = true
        threads[index]?.post { $0.stop() }
    }

    private func divideMemoryLimits() {
        for index in threads.keys.sorted() {
            threads[index]?.post { [count = threads.count] in $0.threadCount = count }
        }
    }

    // MARK: Messages

    private func handleThreadReport(_ report: ThreadReport, from index: Int) {
        guard let handle = threads[index] else { return }
        handle.lastReport = loop.now
        switch report {
        case .reconciled(let version): handle.member.notify { $0.markReconciled(version: version) }
        case .tasksAbandoned: handle.member.notify { $0.handleTasksAbandoned() }
        case .needsHeartbeat: handle.member.notify { $0.requestImmediateHeartbeat() }
        case .progress(let metrics, let offsets):
            handle.member.notify { $0.updateTaskOffsets(offsets) }
            publishThreadMetrics(metrics, ofThread: index)
        case .failed(let error): handleUncaughtError(error, in: handle, index: index)
        case .stopped:
            handle.cell.post { $0.thread = nil }
            let leavesGroup = isActive || (closeOptions.leavesGroup && state == .stopping)
            handle.member.close(leavesGroup: leavesGroup, stopsApplication: stopsApplication)
        }
    }

    private func handleUncaughtError(_ error: any Error, in handle: ThreadHandle, index: Int) {
        status.update { $0.metrics.uncaughtErrors += 1 }
        switch isActive ? settings.runtime.uncaughtErrorHandler(error) : .stopInstance {
        case .replaceThread:
            log.write(
                .error, .threadFailed, about: LogFields(error: error, thread: index),
                "Thread \(index) is restarting after an error. \(error)")
            handle.post { $0.resume() }
        case .stopInstance: fail(error)
        case .stopApplication: fail(error, stopsApplication: true)
        }
    }

    private func performMembershipEffect(_ effect: MembershipStateMachine.Effect, for index: Int) {
        guard let handle = threads[index] else { return }
        switch effect {
        case .update(let update): handle.post { $0.update(update) }
        case .abandonTasks: handle.post { $0.handleMembershipLost() }
        case .sendTopologyDescription: handle.member.sendTopologyDescription()
        case .hostsChanged(let hosts): status.update { $0.hosts = hosts }
        case .warn(let event, let message):
            log.warn(event, about: LogFields(thread: index), message)
        case .fail(let error): if isActive { fail(error) }
        case .left:
            threads[index] = nil
            if isActive { publishThreadMetrics(nil, ofThread: index) }
            divideMemoryLimits()
            handle.onRemoved.take()?(.success(index))
            finishIfStopped()
        }
    }

    private func publishThreadMetrics(_ metrics: ThreadMetrics?, ofThread index: Int) {
        let isRunning = status.update { status in
            status.metrics.threads =
                (status.metrics.threads.filter { $0.index != index } + (metrics.map { [$0] } ?? []))
                .sorted { $0.index < $1.index }
            return status.metrics.threads.allSatisfy(\.isRunning)
        }
        if isActive { setState(isRunning ? .running : .rebalancing) }
    }

    /// Checks every second for threads that are blocked beyond `max.poll.interval.ms`, and makes them leave the group.
    func checkForBlockedThreads() {
        guard isActive else { return }
        for (index, handle) in threads.sorted(by: { $0.key < $1.key })
        where loop.now - handle.lastReport > settings.runtime.maxPollInterval {
            log.warn(
                .threadBlocked, about: LogFields(thread: index),
                "Thread \(index) has been blocked for longer than max.poll.interval.ms, so its tasks move to other "
                    + "threads. Check its processors for blocking calls.")
            handle.member.handle { machine, _ in machine.handleThreadBlocked() }
        }
        loop.scheduleTimer(at: loop.now + .seconds(1)) { [weak self] in
            self?.checkForBlockedThreads()
        }
    }
}

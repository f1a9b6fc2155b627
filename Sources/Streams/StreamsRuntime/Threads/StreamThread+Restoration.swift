internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods with which a thread hands tasks to its `StateUpdater`, and takes them back.
extension StreamThread {
    /// Deletes local state that does not match its changelogs, and hands the tasks that must read their changelogs to
    /// the state updater. An active task that is already up to date stays on this thread.
    func startRestorations() throws {
        for task in tasks where task.phase != .running && !task.isWithUpdater {
            if let cursor = task.cursors.first(where: \.isInvalid) {
                log.write(
                    .warning, .stateInvalid, about: LogFields(cursor.progress),
                    cursor.mismatchDescription)
                try removeTask(task)
                try states.delete(task.id)
            } else if task.needsUpdater, !isRevoked(task) {
                try startedUpdater().add(task.handOverRestoration())
            }
        }
    }

    /// Returns the state updater. The first call starts it, so an application without changelogs has no updater.
    private func startedUpdater() throws -> StateUpdaterHandle {
        if let updater { return updater }
        let receive: (StateUpdater.Report) -> Void = { [weak self] report in
            guard let self else { return }
            betweenIterations { self.handleUpdaterReport(report) }
        }
        let started = try StateUpdaterHandle(
            thread: index, context: context, receiver: LoopBound(receive, on: runtime.loop))
        updater = started
        return started
    }

    private func handleUpdaterReport(_ report: StateUpdater.Report) {
        switch report {
        case .progress(let progress):
            for task in tasks {
                if let reported = progress[task.id] { task.reportedProgress = reported }
            }
        case .returned(let restorations, let error):
            if let error { pendingError = error }
            for restoration in restorations { takeBack(restoration) }
            wake()
        }
    }

    private func takeBack(_ restoration: TaskRestoration) {
        guard let position = closingTasks.firstIndex(where: { $0.id == restoration.id }) else {
            tasks.first { $0.id == restoration.id }?.takeBack(restoration)
            return
        }
        let task = closingTasks.remove(at: position)
        task.takeBack(restoration)
        releaseState(of: task)
    }

    /// Sets the committed offsets up to which a standby task may restore its stores from source topics.
    func limitSourceTopics(of task: ManagedTask, to offsets: [TopicPartition: CommittedOffset]) {
        guard task.isWithUpdater else { return task.restoration.limitSourceTopics(to: offsets) }
        updater?.post { [id = task.id] in $0.limitSourceTopics(of: id, to: offsets) }
    }
}

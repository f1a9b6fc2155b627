internal import Model
internal import Ports
internal import StreamsCore

/// The task states that one thread has opened. The table ensures that only one thread of the instance opens each
/// directory.
///
/// The coordinator revokes a task before it assigns the task in another role. The table keeps a closed task's state
/// open for a while, so that a promoted standby or a recovering task does not lose its in-memory stores.
final class TaskStateTable {
    private static let idleTimeMax = Duration.seconds(60)

    private let thread: Int
    private let context: InstanceContext
    private let log: ThrottledLog
    private var entries: [StreamTaskID: (state: TaskState, idleSince: Instant?)] = [:]
    /// The time since which each task directory has been unused.
    private var unusedSince: [StreamTaskID: Instant] = [:]

    init(thread: Int, context: InstanceContext, log: ThrottledLog) {
        self.thread = thread
        self.context = context
        self.log = log
    }

    /// The ID of this thread's global task. Stores have no locks, so each thread has its own copy of the global stores.
    var globalID: StreamTaskID { StreamTaskID(subtopology: -1, partition: Int32(thread)) }

    private func taskDirectory(of id: StreamTaskID) -> String {
        "\(context.directory)/" + (id == globalID ? "global-\(thread)" : id.description)
    }

    /// Returns the task's state, or nil while another thread has the state open. Corrupt state is deleted.
    func open(_ id: StreamTaskID, stores: [StoreDescriptor]) throws -> TaskState? {
        if let state = entries[id]?.state {
            entries[id] = (state, nil)
            return state
        }
        guard lockTaskDirectory(id, requestsRelease: true) else { return nil }
        do {
            let state: TaskState
            do {
                state = try loadTaskState(id, stores: stores)
            } catch let error as StateStoreError where error.kind == .corrupt {
                log.write(
                    .warning, .stateInvalid, about: LogFields(task: id),
                    "The local state of task \(id) is deleted and restored, because it is corrupt: \(error)"
                )
                try removeDirectory(of: id)
                state = try loadTaskState(id, stores: stores)
            }
            entries[id] = (state, nil)
            return state
        } catch {
            unlockTaskDirectory(id)
            throw StreamsError(kind: .state, taskID: id, cause: error)
        }
    }

    private func loadTaskState(_ id: StreamTaskID, stores: [StoreDescriptor]) throws -> TaskState {
        guard let backends = context.environment.backends,
            stores.contains(where: \.configuration.usesDirectory)
        else {
            return try TaskState(stores: stores, persistentBackend: nil)
        }
        try context.environment.fileSystem.createDirectory(
            taskDirectory(of: id), withParents: false)
        let backend = try backends.openBackend(in: taskDirectory(of: id))
        do {
            return try TaskState(
                stores: stores, persistentBackend: backend,
                directory: backends.usesRealDirectories ? taskDirectory(of: id) : nil)
        } catch {
            do {
                try backend.close()
            } catch {
                log.write(
                    .warning, .stateCloseFailed, about: LogFields(task: id),
                    "The state of task \(id) did not close cleanly: \(error)")
            }
            throw error
        }
    }

    /// Discards a task's uncommitted writes and marks its state as unused. The state stays open.
    func release(_ id: StreamTaskID, now: Instant) {
        entries[id]?.state.abort()
        entries[id]?.idleSince = now
    }

    /// Closes the task states that have been unused for too long or that another thread has requested.
    func closeIdleStates(now: Instant) {
        let idle = entries.compactMap { id, entry in entry.idleSince.map { (id: id, since: $0) } }
        guard !idle.isEmpty else { return }
        let requested = context.status.update { $0.requestedStates }
        for (id, since) in idle.sorted(by: { $0.id < $1.id })
        where requested.contains(id) || now >= since + Self.idleTimeMax {
            closeTaskState(id)
            unlockTaskDirectory(id)
        }
    }

    func closeAll() {
        for id in entries.keys.sorted() {
            closeTaskState(id)
            unlockTaskDirectory(id)
        }
    }

    /// Closes and deletes the local state of a task that is not running, so that the task must restore its stores.
    func delete(_ id: StreamTaskID) throws {
        guard entries[id] != nil else { return }
        closeTaskState(id)
        defer { unlockTaskDirectory(id) }
        do {
            try removeDirectory(of: id)
        } catch {
            throw StreamsError(kind: .state, taskID: id, cause: error)
        }
    }

    /// Deletes the task directories that no thread has used for `state.cleanup.delay.ms`.
    func removeObsoleteDirectories(now: Instant) {
        do {
            let owners = context.status.update { $0.stateOwners }
            let unused = try context.environment.fileSystem.list(context.directory)
                .compactMap { $0.isDirectory ? StreamTaskID(directoryName: $0.name) : nil }.filter {
                    owners[$0] == nil
                }
            unusedSince = Dictionary(unused.map { ($0, unusedSince[$0] ?? now) }) { first, _ in
                first
            }
            for id in unused
            where now - (unusedSince[id] ?? now) >= context.settings.runtime.stateCleanupDelay {
                guard lockTaskDirectory(id, requestsRelease: false) else { continue }
                defer { unlockTaskDirectory(id) }
                try removeDirectory(of: id)
                log.write(
                    .info, .stateCleanedUp, about: LogFields(task: id),
                    "Deleted the local state of task \(id), which is no longer assigned to this instance."
                )
            }
        } catch {
            log.warn(.stateCleanupFailed, "Obsolete task state could not be deleted: \(error)")
        }
    }

    /// The sum of the changelog offsets of each open task that has a changelog. `excluded` must contain the tasks
    /// whose stores the state updater has.
    func offsetSums(excluding excluded: Set<StreamTaskID>) -> [(task: StreamTaskID, sum: Int64)] {
        entries.compactMap { id, entry in
            guard id != globalID, !excluded.contains(id) else { return nil }
            let logged = entry.state.stores.filter { $0.descriptor.changelogTopic != nil }
            let offsets = logged.map { $0.changelogOffset(partition: id.partition) ?? 0 }
            return logged.isEmpty ? nil : (id, offsets.reduce(0) { $0.saturatingAdd($1) })
        }
    }

    private func closeTaskState(_ id: StreamTaskID) {
        do {
            try entries.removeValue(forKey: id)?.state.close()
        } catch {
            log.write(
                .warning, .stateCloseFailed, about: LogFields(task: id),
                "The state of task \(id) did not close cleanly, so more changelog records must be restored: \(error)"
            )
        }
    }

    private func removeDirectory(of id: StreamTaskID) throws {
        guard context.environment.fileSystem.exists(taskDirectory(of: id)) else { return }
        try context.environment.backends?.deleteBackend(in: taskDirectory(of: id))
        try context.environment.fileSystem.removeTree(taskDirectory(of: id))
    }

    private func lockTaskDirectory(_ id: StreamTaskID, requestsRelease: Bool) -> Bool {
        context.status.update { status in
            guard status.stateOwners[id] == nil else {
                if requestsRelease { status.requestedStates.insert(id) }
                return false
            }
            status.stateOwners[id] = thread
            status.requestedStates.remove(id)
            return true
        }
    }

    private func unlockTaskDirectory(_ id: StreamTaskID) {
        context.status.update { $0.stateOwners[id] = nil }
    }
}

extension StreamTaskID {
    fileprivate init?(directoryName name: String) {
        let parts = name.split(separator: "_")
        guard parts.count == 2, let subtopology = Int(parts[0]), subtopology >= 0,
            let partition = Int32(parts[1])
        else { return nil }
        self.init(subtopology: subtopology, partition: partition)
    }
}

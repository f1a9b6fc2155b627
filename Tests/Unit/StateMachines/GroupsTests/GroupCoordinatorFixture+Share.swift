import Model

@testable import Groups

/// An in-memory stand-in for the share coordinators.
struct FakeShareCoordinator {
    struct State: Equatable {
        let epoch: Int32
        let start: Int64
    }

    var states: [Identifier: [PartitionKey: State]] = [:]
    /// If true, the fake share coordinator queues its tasks instead of responding to them.
    var isPaused = false
    /// If set, the fake share coordinator returns this error for every partition.
    var failure: ErrorCode?
    /// The share state operations that the fake share coordinator has not processed yet.
    var waiting: [ShareStateTask] = []

    /// Performs a share state operation and returns the error code of each partition that failed.
    mutating func perform(_ task: ShareStateTask) -> [PartitionKey: ErrorCode] {
        var failures: [PartitionKey: ErrorCode] = [:]
        for key in task.partitions.keys {
            if let failure {
                failures[key] = failure
                continue
            }
            switch task.change {
            case .initialize(let epoch, let offsets):
                if let known = states[task.group]?[key], known.epoch > epoch {
                    failures[key] = .fencedStateEpoch
                } else {
                    states[task.group, default: [:]][key] = State(
                        epoch: epoch, start: (offsets[key] ?? .none).rawValue)
                }
            case .delete: states[task.group]?[key] = nil
            }
        }
        return failures
    }
}

/// A simulated share group member that applies every assignment change immediately.
struct FakeShareConsumer {
    let id: Identifier
    var epoch: Int32 = 0
    var owned = PartitionSet()
    var error = ErrorCode.none
    /// The heartbeat interval from the last response.
    var interval = Duration.zero
}

extension GroupCoordinatorFixture {
    /// Resumes the share coordinators and processes their queued tasks, in reverse order if `isReversed`.
    func resumeShareCoordinator(isReversed: Bool) {
        if isReversed { shareCoordinator.waiting.reverse() }
        shareCoordinator.isPaused = false
        changeStates()
    }

    /// Processes the queued share coordinator tasks and reports the results to the shard.
    func changeStates() {
        let tasks = shareCoordinator.waiting
        shareCoordinator.waiting = []
        for task in tasks {
            let failures = shareCoordinator.perform(task)
            perform(shard.shareStateChanged(task, failures, now: now, time: time))
        }
    }

    /// Sends one heartbeat and applies the response. A joining heartbeat carries all fields.
    func sendHeartbeat(
        _ consumer: inout FakeShareConsumer, in group: Identifier = "s",
        topics: [Identifier]? = nil,
        change: (inout ShareHeartbeat) -> Void = { _ in }
    ) {
        var request = ShareHeartbeat(group)
        request.memberID = consumer.id
        request.epoch = consumer.epoch
        request.client = GroupClientInfo(id: "c", host: "/h")
        request.topics = topics ?? (consumer.epoch == 0 ? ["t"] : nil)
        change(&request)
        let submitted = request
        let ticket = submit { $0.heartbeat(submitted, $1, now: $2, time: $3) }
        guard case .heartbeat(let reply)? = replies[ticket] else { return }
        consumer.error = reply.error
        guard reply.error == .none else { return }
        consumer.epoch = reply.epoch
        consumer.interval = reply.interval
        if let assignment = reply.assignment { consumer.owned = assignment }
    }

    /// A member of share group `s` that has joined and has its partitions.
    func shareConsumer(_ id: Identifier, topics: [Identifier] = ["t"]) -> FakeShareConsumer {
        var consumer = FakeShareConsumer(id: id)
        sendHeartbeat(&consumer, topics: topics)
        sendHeartbeat(&consumer)
        return consumer
    }

    /// Returns the error code if the request with `ticket` received an error-only response, or nil otherwise.
    func error(_ ticket: RequestTicket) -> ErrorCode? {
        guard case .error(let error, _)? = replies[ticket] else { return nil }
        return error
    }

    func codes(_ ticket: RequestTicket) -> [ErrorCode]? {
        guard case .offsets(let codes)? = replies[ticket] else { return nil }
        return codes
    }

    func delete(_ group: Identifier) -> RequestTicket {
        submit { $0.delete(group, $1, now: $2, time: $3) }
    }
}

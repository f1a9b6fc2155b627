import Coordination
import Model

@testable import Groups

/// The share coordinators, as far as groups see them.
struct ShareStateKeeper {
    struct State: Equatable {
        let epoch: Int32
        let start: Int64
    }

    var states: [Identifier: [PartitionKey: State]] = [:]
    /// They do not answer.
    var isSilent = false
    /// They refuse everything with this.
    var failure: ErrorCode?
    /// What they were asked, and have not answered.
    var waiting: [ShareStateTask] = []

    /// Does a task. Returns what could not be done.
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

/// A member of a share group, which does what it is told.
struct ShareConsumer {
    let id: Identifier
    var epoch: Int32 = 0
    var owned = PartitionSet()
    var error = ErrorCode.none
    /// When it is to be heard of again.
    var interval = Duration.zero
}

extension Play {
    /// The share coordinators are back, and do what they were asked, the last first if `isReversed`.
    func wakeKeeper(isReversed: Bool) {
        if isReversed { keeper.waiting.reverse() }
        keeper.isSilent = false
        changeStates()
    }

    /// The share coordinators answer.
    func changeStates() {
        let tasks = keeper.waiting
        keeper.waiting = []
        for task in tasks {
            let failures = keeper.perform(task)
            perform(shard.statesChanged(task, failures, now: now, time: time))
        }
    }

    /// One heartbeat; the first says everything.
    func beat(
        _ consumer: inout ShareConsumer, in group: Identifier = "s", topics: [Identifier]? = nil,
        change: (inout ShareHeartbeat) -> Void = { _ in }
    ) {
        var request = ShareHeartbeat(group)
        request.memberID = consumer.id
        request.epoch = consumer.epoch
        request.client = GroupClient(id: "c", host: "/h")
        request.topics = topics ?? (consumer.epoch == 0 ? ["t"] : nil)
        change(&request)
        let asked = request
        let ticket = ask { $0.heartbeat(asked, $1, now: $2, time: $3) }
        guard case .heartbeat(let reply)? = replies[ticket] else { return }
        consumer.error = reply.error
        guard reply.error == .none else { return }
        consumer.epoch = reply.epoch
        consumer.interval = reply.interval
        if let assignment = reply.assignment { consumer.owned = assignment }
    }

    /// A member of share group `s` that has joined and has its partitions.
    func shareConsumer(_ id: Identifier, topics: [Identifier] = ["t"]) -> ShareConsumer {
        var consumer = ShareConsumer(id: id)
        beat(&consumer, topics: topics)
        beat(&consumer)
        return consumer
    }

    /// The code that a request without a better answer got.
    func error(_ ticket: Ticket) -> ErrorCode? {
        guard case .error(let error, _)? = replies[ticket] else { return nil }
        return error
    }

    func codes(_ ticket: Ticket) -> [ErrorCode]? {
        guard case .offsets(let codes)? = replies[ticket] else { return nil }
        return codes
    }

    func delete(_ group: Identifier) -> Ticket {
        ask { $0.delete(group, $1, now: $2, time: $3) }
    }
}

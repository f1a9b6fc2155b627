internal import Groups
internal import Model
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// Requests from the group coordinator to share coordinators, sent through the persister.
extension GroupCoordinator {
    /// Initializes or deletes share partition state, and reports the result to the group state machine.
    func changeShareState(_ task: ShareStateTask) {
        switch task.change {
        case .initialize(let epoch, let offsets):
            let partitions = task.partitions.keys
            send(
                InitializeShareGroupStateRequest(task.group, about: partitions) { partition, part in
                    part.stateEpoch = epoch
                    part.startOffset = (offsets[partition] ?? .none).rawValue
                }, task)
        case .delete:
            send(DeleteShareGroupStateRequest(task.group, about: task.partitions.keys), task)
        }
    }

    private func send(_ request: some ShareStateRequest, _ task: ShareStateTask) {
        coordinatorManager.sharePersister.send(request) { [weak self] in
            self?.handleShareStateResponse(task, $0)
        }
    }

    private func handleShareStateResponse(
        _ task: ShareStateTask, _ response: some ShareStateResponse
    ) {
        var failures: [PartitionKey: ErrorCode] = [:]
        for topic in response.results {
            for partition in topic.partitions where partition.errorCode != .none {
                failures[PartitionKey(TopicID(topic.topicID), partition.partition)] =
                    partition.errorCode
            }
        }
        if let (key, error) = failures.min(by: { $0.value.rawValue < $1.value.rawValue }) {
            context.node.log.write(
                .warn, "shareStateChangeFailed", peer: "\(self.key.partition)",
                ["group": task.group, "partition": "\(key)", "cause": error.name])
        }
        let failed = failures
        handle { stateMachine, now, time in
            stateMachine.shareStateChanged(task, failed, now: now, time: time)
        }
    }
}

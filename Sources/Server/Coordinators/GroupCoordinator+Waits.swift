internal import Groups
internal import Health
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import Wire

extension GroupCoordinator {
    /// Logs a warning if a group's members have waited at least `FailureEvents.stallTime` for this coordinator to
    /// assign their partitions (decision 0518). If several groups are waiting, the warning names only the group with
    /// the longest wait. `CoordinatorManager` calls this method once a second.
    func checkWaitingGroups() {
        let now = context.loop.now
        let waits = stateMachine.coordinatorWaits(now: now, time: context.loop.wallTime)
        waitStarts = Dictionary(waits.map { ($0, waitStarts[$0] ?? now) }) { first, _ in first }
        guard
            let (wait, start) = waitStarts.min(by: {
                ($0.value, $0.key.group) < ($1.value, $1.key.group)
            }), now - start >= FailureEvents.stallTime
        else { return }
        let api: ApiKey =
            switch wait.kind {
            case .classic: .joinGroup
            case .consumer: .consumerGroupHeartbeat
            case .share: .shareGroupHeartbeat
            case .streams: .streamsGroupHeartbeat
            }
        // Log the group's name only in the field `group`, and keep the name out of the text in the field `cause`.
        // Health reports show that text, and their readers may lack the DESCRIBE permission on the group.
        context.node.log.write(
            .warn, "requestStalled", peer: "\(api)",
            [
                "request": api, "group": wait.group,
                "cause":
                    "The members of a group have waited for \((now - start).rounded), because the coordinator "
                    + "delays their assignment. Check the initial rebalance delay and the assignment interval.",
            ])
    }
}

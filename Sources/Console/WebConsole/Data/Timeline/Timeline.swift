internal import Diagnostics
internal import Health
internal import InternalRecords
internal import Model
internal import Telemetry

/// The list of events that one user may see, built from a cluster's changes and its groups' rebalances.
struct Timeline {
    /// Events with the same summary and cause are merged into one event if they are at most this far apart.
    private static let mergeWindow = Duration.seconds(5)

    private let limit: Int
    private let showsTopic: (Identifier) -> Bool
    private var events: [TimelineEvent] = []
    /// For each action and cause, the index of the partition event into which similar events are merged.
    private var mergeTargets: [String: Int] = [:]

    /// Creates an empty timeline. `showsTopic` returns true for the topics that events may name or count.
    init(limit: Int, showsTopic: @escaping (Identifier) -> Bool) {
        (self.limit, self.showsTopic) = (limit, showsTopic)
    }

    /// The newest `limit` events, newest first.
    var newestEvents: [TimelineEvent] {
        // The sort is stable, so a consequence stays ahead of its cause if both have the same timestamp.
        Array(events.sorted { $0.time > $1.time }.prefix(limit))
    }

    /// Adds the events of `log`. Call this method at most once, before `addRebalances`.
    mutating func add(_ log: ClusterChangeLog, showsBrokers: Bool, showsController: Bool) {
        for (index, change) in log.changes.enumerated().reversed() where events.count < limit {
            var found = change.transitions.compactMap { visibleEvent(for: $0, in: change) }
            found += eventsForVisibleTopics(change.createdTopics, "created")
            found += eventsForVisibleTopics(change.deletedTopics, "deleted")
            if showsBrokers {
                found += change.brokerEvents.map { TimelineEvent($0.event, of: $0.broker) }
            }
            if showsController, let (epoch, id) = change.newController {
                let name = id.map { "Controller \($0.rawValue)" } ?? "A controller"
                found.append(
                    TimelineEvent(
                        .controller, .warning, "\(name) became active in epoch \(epoch.rawValue)",
                        cause: "The quorum held an election, because it was starting or its leader "
                            + "had failed or resigned.", broker: id))
            }
            for (number, var event) in found.enumerated() {
                (event.id, event.time) = ("\(log.discardedCount + index).\(number)", change.time)
                appendOrMerge(event)
            }
        }
    }

    /// Adds the rebalances of `groups`, or of all sampled groups if `groups` is nil.
    mutating func addRebalances(of sample: UsageSample, groups: Set<Identifier>?) {
        let shown = sample.rebalances.lazy.filter { groups?.contains($0.group) ?? true }
        for (group, rebalance) in shown.prefix(limit) {
            let member = rebalance.memberID.isEmpty ? "" : " (\(rebalance.memberID))"
            let timeout =
                rebalance.hasTimedOut ? " Member \(rebalance.waitedForMemberID) timed out." : ""
            var event = TimelineEvent(
                .rebalance, rebalance.hasTimedOut ? .warning : .info,
                "Group \(group) rebalanced to \(counted(Int(rebalance.members), "member")) in "
                    + "\(rebalance.tookMs) ms",
                cause:
                    "\(rebalance.cause.prefix(1).uppercased())\(rebalance.cause.dropFirst())\(member).\(timeout)"
            )
            event.id = "\(group).\(rebalance.beganMs).\(rebalance.generation)"
            (event.time, event.group) = (Timestamp(rebalance.beganMs), group)
            events.append(event)
        }
    }

    private func visibleEvent(
        for transition: ClusterChange.Transition, in change: ClusterChange
    ) -> TimelineEvent? {
        let visible = transition.partitions.filter { showsTopic($0.topic) }
        guard !visible.isEmpty, var event = TimelineEvent(transition, in: change) else {
            return nil
        }
        event.partitionCount = visible.count
        event.partitions = visible.prefix(TimelineEvent.listedMax).map {
            ($0, transition.before, transition.after)
        }
        return event
    }

    private func eventsForVisibleTopics(_ names: [Identifier], _ verb: String) -> [TimelineEvent] {
        let visible = names.filter(showsTopic)
        guard let first = visible.first else { return [] }
        let subject = visible.count == 1 ? "Topic \(first) was" : "\(visible.count) topics were"
        return [
            TimelineEvent(.topic, .info, "\(subject) \(verb)", cause: "A client sent the request.")
        ]
    }

    /// Appends an event, or merges it into an event with the same action and cause. Events must be appended newest
    /// first.
    private mutating func appendOrMerge(_ event: TimelineEvent) {
        guard event.partitionCount > 0 else {
            // Partition events before and after a broker event belong to different outages, so they are never merged.
            if event.kind == .broker { mergeTargets = [:] }
            return events.append(event)
        }
        let key = event.action + event.cause
        guard let index = mergeTargets[key], events[index].time - event.time <= Self.mergeWindow
        else {
            mergeTargets[key] = events.count
            return events.append(event)
        }
        let free = TimelineEvent.listedMax - events[index].partitions.count
        (events[index].id, events[index].time) = (event.id, event.time)
        events[index].partitionCount += event.partitionCount
        events[index].partitions += event.partitions.prefix(free)
    }
}

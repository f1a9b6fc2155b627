/// A task that applies changelog records to its stores and runs no processors.
///
/// The runtime uses this class for standby and warm-up tasks, and for the restoration of an active task. After the
/// restoration, the runtime passes `state` to a `StreamTask`.
package final class StandbyTask {
    /// A changelog topic of the task. The task reads the partition `id.partition` of this topic.
    package struct Changelog: Hashable, Sendable {
        package let topic: String
        package let store: String
        /// The next offset to restore, or nil to start at the beginning.
        package let offset: Int64?
        /// True if the changelog is an input topic, from which the task may restore only up to the committed offset.
        package let isSourceTopic: Bool
    }

    package let id: StreamTaskID
    package let state: TaskState
    package private(set) var restoredRecords = 0

    package init(id: StreamTaskID, state: TaskState) {
        self.id = id
        self.state = state
    }

    package var changelogs: [Changelog] {
        state.stores.compactMap { store in
            store.descriptor.changelogTopic.map {
                Changelog(
                    topic: $0, store: store.name,
                    offset: store.changelogOffset(partition: id.partition),
                    isSourceTopic: store.descriptor.usesSourceTopic)
            }
        }
    }

    /// Applies committed records of a changelog. `position` is the consumer's next offset. This method ignores records
    /// that a store already contains. It also ignores records without a key, as a table source does.
    package func restore(_ records: [InputRecord], from topic: String, position: Int64)
        throws(StreamsError)
    {
        for store in state.stores where store.descriptor.changelogTopic == topic {
            let start = store.changelogOffset(partition: id.partition) ?? 0
            for record in records where record.offset >= start {
                guard let key = record.key else { continue }
                do {
                    try store.restore(
                        ChangelogRecord(
                            key: key, value: record.value, timestamp: record.timestamp,
                            headers: record.headers))
                } catch {
                    let input = InputPosition(
                        topic: topic, partition: id.partition, offset: record.offset)
                    throw StreamsError(
                        kind: .state, taskID: id, input: input, cause: error)
                }
                restoredRecords += 1
            }
            store.setChangelogOffset(max(start, position), partition: id.partition)
        }
    }

    /// Commits the restored records with their offsets. Call this method whenever `state.uncommittedBytes` is large,
    /// and before the task becomes active.
    package func commit() throws(StreamsError) {
        do {
            try state.commit()
        } catch {
            throw StreamsError(kind: .state, taskID: id, cause: error)
        }
    }
}

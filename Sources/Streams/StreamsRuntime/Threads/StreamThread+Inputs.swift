internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// Handles changes of a stream thread's input topics, such as new partitions or a recreated topic.
///
/// An open task always reads the same partitions, with the same topic IDs. To apply a change, the thread commits the
/// task's progress, closes the task and opens it again (docs/design/streams.md).
extension StreamThread {
    /// The longest time between two commits of a thread that reads topics which the group's topology lacks.
    private static let offsetRenewalInterval = Duration.seconds(600)

    /// True if an idle thread must commit its offsets again. The coordinator deletes the offsets of a topic that the
    /// group's topology lacks after `offsets.retention.minutes`, even while the group has members.
    var mustRenewOffsets: Bool {
        now - commit.startTime >= Self.offsetRenewalInterval
            && tasks.contains { task in
                let declared = context.declaredTopics[task.id.subtopology] ?? []
                return task.buffers.contains { !declared.contains($0.partition.topic.text) }
            }
    }

    /// Moves fetched batches to the tasks' buffers, and reopens the tasks whose input topic was recreated.
    func pollInputs() throws {
        let recreated = try inputs.poll()
        guard !recreated.isEmpty else { return }
        for task in tasks where task.buffers.contains(where: \.isTopicRecreated) {
            task.needsReopening = true
        }
        for partition in recreated { lookups.purgeableOffsets[partition] = nil }
        refreshMetadata()
    }

    /// Fetches the metadata of the application's topics without waiting for the refresh interval.
    func refreshMetadata() {
        lookups.nextMetadataRefresh = .zero
        wake()
    }

    /// Determines the input partitions of an active task that is opening, or compares them with the new metadata.
    func updateInputPartitions(
        of task: ManagedTask, inputTopics: [String], metadata: [String: TopicDescription]
    ) {
        guard inputTopics.allSatisfy({ metadata[$0] != nil }) else { return }
        let partitions = inputTopics.filter {
            metadata[$0]?.partitions.count ?? 0 > task.id.partition
        }
        .map { TopicPartition(Identifier($0), task.id.partition) }
        guard task.phase != .awaitingMetadata else {
            guard !partitions.isEmpty else { return }
            (task.partitions, task.phase) = (partitions, .awaitingCommittedOffsets)
            task.topicIDs = metadata.mapValues(\.id).filter { $1 != .zero }
            return
        }
        guard partitions != task.partitions else { return }
        task.needsReopening = true
        // The coordinator rejects the offset of a partition that does not exist, so a commit would never succeed.
        guard let deleted = task.partitions.first(where: { !partitions.contains($0) }),
            task.phase == .running, let producer, commit.step != nil || hasUncommittedWork(producer)
        else { return }
        pendingError =
            pendingError
            ?? RecoverableError("Partition \(deleted) is no longer an input of task \(task.id).")
    }

    /// Creates the input buffers of a task that has restored its stores.
    /// - Throws: `ApplicationError` if an input topic was recreated and its reset policy is `fail`.
    func makeInputBuffers(for task: ManagedTask) throws -> [InputBuffer] {
        try task.partitions.map { partition in
            let topic = partition.topic.text
            let reset = try context.plan.offsetReset(for: topic) ?? options.offsetReset
            let committed = task.committed.first { $0.topic == topic }
            let isRecreated = task.recreatedTopics.contains(topic)
            if isRecreated {
                let problem =
                    "Topic \(topic), partition \(partition.partition) was deleted and created again."
                guard reset != .fail else { throw ApplicationError(invalidOffset: problem) }
                log.write(
                    .warning, .inputTopicRecreated, about: LogFields(partition, task: task.id),
                    "\(problem) The last records of the deleted topic may not have been processed. Reading "
                        + "continues at the beginning of the new topic.")
            } else {
                let metadata = CommitMetadata(
                    partitionTime: -1, topicID: task.topicIDs[topic]?.description)
                lastInputOffsets[partition] =
                    committed.flatMap {
                        CommitMetadata(encoded: $0.metadata)?.topicID == nil ? nil : $0
                    }
                    ?? InputOffset(topic: topic, offset: 0, metadata: metadata.encoded)
            }
            return InputBuffer(
                partition, topicID: task.topicIDs[topic] ?? .zero,
                committed: isRecreated ? nil : committed?.offset, isAfterRecreation: isRecreated,
                reset: reset)
        }
    }
}

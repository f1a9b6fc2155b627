package import BackupCore
package import InternalRecords
package import Metadata
package import Model

/// The decisions about the topics that a cut omits, and about the log start offsets while no cut can be taken
/// (decision 0473).
extension MirrorPlanner {
    /// Returns the topics that a cut of `included` would omit although the operator has not paused them. The result
    /// includes every failed topic, but no topic whose first copy is still running.
    package func topics(omittedFrom included: [MirroredTopic]) -> [MirroredTopic] {
        let ids = Set(included.map(\.id))
        return mirror.topics.filter { topic in
            let state = topic.state
            return !ids.contains(topic.id)
                && (state.phase == .failed || state.phase.isCopying && state.hasCut)
        }
    }

    /// Returns the reason why no cut of `included` may be stored, or nil if such a cut contains no partial transaction.
    package func obstacle(toCutOf included: [MirroredTopic]) -> String? {
        topics(omittedFrom: included).first(where: \.state.hasTransactions).map {
            let canPause = Self.phase(after: .pause, of: $0.state) != nil
            let remedy = canPause ? "pause it with --pause" : "cancel its failback with --stop"
            return
                "Topic \($0.name) is in the state \($0.state.phase.name) and takes part in transactions, so a "
                + "cut without that topic could contain a part of a transaction. To continue without that "
                + "topic, \(remedy)."
        }
    }

    /// Returns a warning if the patterns of a failback match a topic that only this cluster has. If that topic was
    /// created after the failover's cut, it can keep one part of a transaction whose other parts are set aside.
    package func warning(aboutFailback command: ClusterMirrorCommand, sourceTopics: Set<Identifier>)
        throws(MirrorError) -> String?
    {
        let (included, excluded) = (
            try NamePatterns(command.topics), try NamePatterns(command.excludedTopics)
        )
        var names: [Identifier] = []
        image.forEachTopic { names.append($0.name) }
        names.removeAll {
            $0.text.hasPrefix("__") || sourceTopics.contains($0) || !included.matches($0)
                || excluded.matches($0)
        }
        guard let first = names.first else { return nil }
        let others = names.count > 1 ? " and \(names.count - 1) other topic(s)" : ""
        return
            "The source lacks topic \(first)\(others), which the failback leaves unchanged. A topic that was "
            + "created after the failover's cut can contain a part of a transaction. Delete such a topic in "
            + "this cluster before you move the applications back."
    }

    /// Returns the change that records that the source has transactional producers in these topics.
    package func recordTransactions(in topics: [MirroredTopic]) -> ClusterMirrorChange {
        change(
            topics.map { topic in
                var state = topic.state
                state.hasTransactions = true
                return TopicChange(name: topic.name, topicID: topic.id.uuid, state: state.encoded())
            })
    }

    /// Returns the change that moves the log start offsets of the stored cut toward those of the source, or nil if no
    /// offset can move. Without this change, a full disk would prevent the cuts that free its space.
    ///
    /// A failover returns to the stored cut, so the log keeps the records that a group has consumed since that cut.
    ///
    /// - Parameters:
    ///   - starts: The source's log start offsets.
    ///   - offsets: The committed offsets of the source's groups, which must be read after `starts`.
    package func advanceLogStarts(
        of topics: [MirroredTopic], to starts: [TopicPartition: Offset],
        offsets: [GroupPartition: GroupOffset], progress: MirrorProgress
    ) -> ClusterMirrorChange? {
        let current = Dictionary(
            grouping: offsets.filter { settings.selects(group: $0.key.group) },
            by: \.key.partition)
        let changes = topics.compactMap { topic -> TopicChange? in
            var state = topic.state
            var stored: [Int: [Identifier: Int64]] = [:]
            for group in image.mirroredGroupOffsets(of: topic.id).groups {
                for entry in group.partitions {
                    stored[Int(entry.index), default: [:]][group.groupID] = entry.offset
                }
            }
            for (index, partition) in topic.partitionNames.enumerated() {
                // If the source has deleted records that were not copied, the topic fails and keeps its records.
                guard let start = starts[partition]?.rawValue,
                    start <= progress[topic.id, index]?.logEndOffset ?? -1
                else { continue }
                let cut = state.partitions[index]
                var needed = stored[index] ?? [:]
                for (key, value) in current[partition] ?? [] {
                    let offset = needed[key.group] ?? cut.logStartOffset
                    needed[key.group] = value.offset.rawValue > offset ? offset : nil
                }
                let limit = min(start, cut.stableOffset, needed.values.min() ?? .max)
                state.partitions[index].logStartOffset = max(cut.logStartOffset, limit)
            }
            guard state != topic.state else { return nil }
            return TopicChange(name: topic.name, topicID: topic.id.uuid, state: state.encoded())
        }
        return changes.isEmpty ? nil : change(changes)
    }
}

extension MirroredTopic {
    /// The partitions of the topic, in the order of their indexes.
    package var partitionNames: [TopicPartition] {
        state.partitions.indices.map { TopicPartition(name, Int32($0)) }
    }
}

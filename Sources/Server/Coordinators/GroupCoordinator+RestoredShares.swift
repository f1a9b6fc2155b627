package import Groups
internal import Metadata
package import Model
internal import Ports
internal import ServerCore
internal import Shares
internal import WireMessages

/// The start offsets that share groups receive after an undeletion or a mirror's failover.
extension GroupCoordinator {
    private static let copyBackoff = Duration.seconds(1)

    /// Sets the start offsets of a share group, also while it has members. `done` receives false if the caller must try
    /// again. A group of another type that has the same ID is left unchanged.
    package func restore(
        _ starts: ShareStartOffsets, ofShare group: Identifier, _ done: @escaping (Bool) -> Void
    ) {
        let respond = { (reply: GroupReply) in
            if case .offsets(let errors) = reply { return done(errors.allSatisfy { $0 == .none }) }
            if case .error(.groupIdNotFound, _) = reply { return done(true) }
            done(false)
        }
        handle(group, respond) { stateMachine, ticket, now, time in
            stateMachine.alter(
                group, to: [starts], allowsMembers: true, ticket, now: now, time: time)
        }
    }

    /// Makes the share groups forget the topics that are no longer retained, and copies their delivery state to the
    /// topics that were undeleted with a new ID. A topic that keeps its ID finds its share state unchanged.
    ///
    /// - Parameter changed: The deleted topics whose state has changed, or nil to examine all topics.
    func updateRetainedShareOffsets(changed: [TopicID]? = nil) {
        guard rejection == nil, !isCopyingShareOffsets else { return }
        let image = context.image
        var copies: [(group: Identifier, partitions: [PartitionKey], target: TopicImage)] = []
        let affected = stateMachine.sharePartitionsOfDeletedTopics(in: image, changed: changed)
        for (group, partitions) in affected {
            for (id, indexes) in partitions.sortedByTopic {
                guard let deleted = image.deletedTopic(id) else {
                    handle { $0.forget(id, inShare: group, now: $1, time: $2) }
                    continue
                }
                guard let target = image.topic(deleted.restoredID) else { continue }
                copies.append((group, indexes.map { PartitionKey(id, $0) }, target))
            }
        }
        guard !copies.isEmpty else { return }
        isCopyingShareOffsets = true
        // A group forgets the old topic after a successful copy, so the next pass repeats only the failed copies.
        let results = ResultCollector<Bool>(count: copies.count) { [weak self, context] _ in
            context.loop.scheduleTimer(at: context.loop.now + Self.copyBackoff) {
                self?.isCopyingShareOffsets = false
                self?.updateRetainedShareOffsets()
            }
        }
        for (index, (group, partitions, target)) in copies.enumerated() {
            copyState(of: group, in: partitions, to: target) { results.record(index, $0) }
        }
    }

    /// Copies the start offsets and the state batches. With key order, one failing record holds a start offset back, so
    /// any number of finished records can follow it.
    private func copyState(
        of group: Identifier, in partitions: [PartitionKey], to target: TopicImage,
        _ done: @escaping (Bool) -> Void
    ) {
        readStates(of: group, in: partitions) { [weak self] states in
            guard let self, let states, stateMachine.initializedPartitions(of: group) != nil else {
                return done(false)
            }
            let starts = zip(partitions, states).map {
                (index: $0.partition, offset: $1.startOffset)
            }
            let copies = zip(partitions, states).filter { !$1.batches.isEmpty }.map {
                (PartitionKey(target.id, $0.partition), $1.asFullWrite)
            }
            restore(ShareStartOffsets(target.name, starts), ofShare: group) {
                [weak self] isRestored in
                guard let self, isRestored else { return done(false) }
                write(copies, of: group) { [weak self] isWritten in
                    if isWritten {
                        self?.handle {
                            $0.forget(partitions[0].topicID, inShare: group, now: $1, time: $2)
                        }
                    }
                    done(isWritten)
                }
            }
        }
    }

    /// Calls `done` with the stored state of each partition, or with nil if a read has failed.
    private func readStates(
        of group: Identifier, in partitions: [PartitionKey],
        _ done: @escaping ([ShareState]?) -> Void
    ) {
        let persister = coordinatorManager.sharePersister
        let summary = ReadShareGroupStateSummaryRequest(group, about: partitions) { _, part in
            part.leaderEpoch = -1
        }
        persister.send(summary) { [weak persister] response in
            let summaries = response.results.flatMap(\.partitions)
            guard let persister, summaries.allSatisfy({ $0.errorCode == .none }) else {
                return done(nil)
            }
            // A read with the stored leader epoch is not fenced, and changes nothing.
            let epochs = Dictionary(zip(partitions, summaries.map(\.leaderEpoch))) { $1 }
            let read = ReadShareGroupStateRequest(group, about: partitions) { key, part in
                part.leaderEpoch = epochs[key] ?? -1
            }
            persister.send(read) { response in
                let states = response.results.flatMap(\.partitions).compactMap {
                    result -> ShareState? in
                    // The share coordinator rejects the read of a share partition that has no state.
                    guard result.errorCode != .invalidRequest else {
                        return ShareState(stateEpoch: 0, startOffset: .none, batches: [])
                    }
                    return result.errorCode == .none ? ShareState(result) : nil
                }
                done(states.count == partitions.count ? states : nil)
            }
        }
    }

    private func write(
        _ updates: [(PartitionKey, SharePartitionStateUpdate)], of group: Identifier,
        _ done: @escaping (Bool) -> Void
    ) {
        let byKey = Dictionary(updates) { $1 }
        let request = WriteShareGroupStateRequest(group, about: updates.map(\.0)) { key, part in
            (part.stateEpoch, part.leaderEpoch) = (-1, -1)
            if let update = byKey[key] { part.set(update) }
        }
        coordinatorManager.sharePersister.send(request) { response in
            done(response.results.flatMap(\.partitions).allSatisfy { $0.errorCode == .none })
        }
    }
}

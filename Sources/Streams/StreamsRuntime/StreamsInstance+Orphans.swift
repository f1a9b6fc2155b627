internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods that compare the topology with the application's internal topics in the cluster. Unlike the check of the
/// state directory, this comparison also detects orphaned state when an instance starts without local state.
extension StreamsInstance {
    /// Fails the instance if the topology no longer uses some of its internal topics. Otherwise, calls `then`.
    func checkInternalTopics(failures: Int = 0, then: @escaping () -> Void) {
        guard !settings.runtime.allowsOrphanedState else { return then() }
        findOrphanedTopics { [weak self] result in
            guard let self, isActive else { return }
            switch result {
            case .success(nil): then()
            case .success(let difference?):
                fail(
                    ApplicationError(
                        .orphanedState,
                        "The topology no longer uses some of the application's internal topics:\n\(difference)\n"
                            + "Give the stores and operators their previous names. To abandon the state, set "
                            + "allow.orphaned.state=true."))
            case .failure(let error) where error.isTransient:
                // A few failed requests are normal while the group coordinator loads its state.
                if failures >= 8 || !error.shouldRetryAfterBackoff {
                    log.warn(
                        .groupRequestFailed,
                        "The request to describe the streams group failed and will be retried: \(error)"
                    )
                }
                let backoff = Duration.milliseconds(50).doubled(failures, upTo: .seconds(1))
                loop.scheduleTimer(at: loop.now + backoff) { [weak self] in
                    guard let self, isActive else { return }
                    checkInternalTopics(failures: failures + 1, then: then)
                }
            case .failure(let error):
                log.write(
                    .warning, .orphanCheckFailed,
                    "The internal topics could not be checked for orphaned state: \(error)")
                then()
            }
        }
    }

    /// Passes a diff of the internal topics to `done`, or nil if the topology still uses all of them.
    private func findOrphanedTopics(_ done: @escaping LoopAdmin.Completion<String?>) {
        let used = Set(
            (plan.merged.changelogTopics + plan.merged.repartitionSourceTopics).map(\.name))
        let inputs = plan.merged.sourceTopics + (plan.global?.sourceTopics ?? [])
        cluster.fetchInternalTopics(of: settings.applicationID) {
            [cluster, id = settings.applicationID] result in
            guard case .success(let previous) = result else { return done(result.map { _ in nil }) }
            if let previous, used.isSuperset(of: previous) { return done(.success(nil)) }
            cluster.fetchTopics(nil) { result in
                guard case .success(let topics) = result else {
                    return done(result.map { _ in nil })
                }
                let added = used.filter { topics[$0] == nil }
                let unused = Set(topics.keys).subtracting(used)
                func describeRemovedTopics(_ removed: Set<String>) -> String? {
                    let lines =
                        removed.sorted().map { "- " + $0 } + added.sorted().map { "+ " + $0 }
                    return removed.isEmpty ? nil : lines.joined(separator: "\n")
                }
                if let previous {
                    return done(.success(describeRemovedTopics(unused.intersection(previous))))
                }
                // A classic group does not record its topology, so its internal topics can be recognized only by name.
                // Older versions of the classic application may have left topics behind, so an unused topic is reported
                // only if the topology also needs a new topic.
                let candidates = unused.subtracting(inputs).filter {
                    Self.isInternalTopic($0, of: id)
                }
                guard !added.isEmpty, !candidates.isEmpty else { return done(.success(nil)) }
                cluster.fetchGroupIDs { result in
                    done(
                        result.map { groups in
                            describeRemovedTopics(
                                candidates.filter {
                                    Self.owningApplicationID(of: $0, among: groups) == id
                                })
                        })
                }
            }
        }
    }

    private static func isInternalTopic(_ topic: String, of applicationID: String) -> Bool {
        topic.hasPrefix(applicationID + "-")
            && ["-changelog", "-repartition"].contains(
                where: topic.dropFirst(applicationID.count + 1).hasSuffix)
    }

    /// Returns the group that owns an internal topic. One ID can be a prefix of another, so the longest match wins.
    private static func owningApplicationID(of topic: String, among groups: Set<String>) -> String?
    {
        groups.filter { isInternalTopic(topic, of: $0) }.max { $0.count < $1.count }
    }
}

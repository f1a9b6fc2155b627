internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The methods that list the cluster's topics and pass the matches of the source patterns to the threads.
extension StreamsInstance {
    typealias Topics = SourceTopicResolver.Topics

    /// The longest time between two listings of the cluster's topics.
    private static let patternRefreshIntervalMax = Duration.seconds(30)

    /// Passes the topics that the members declare to `then`, once every sub-topology has at least one input topic. If
    /// the topology has patterns, the instance then updates its input topics periodically.
    func resolveInputTopics(then: @escaping (_ declared: Topics) -> Void) {
        guard plan.subtopologies.contains(where: { !$0.sourcePatterns.isEmpty }) else {
            let topics = Dictionary(
                uniqueKeysWithValues: plan.subtopologies.map { ($0.id, $0.inputTopics) })
            status.update { $0.inputTopics = topics }
            return then(topics)
        }
        matchPatterns(since: loop.now, then: then)
    }

    private func matchPatterns(since start: Instant, then: @escaping (Topics) -> Void) {
        guard isActive else { return }
        fetchGroupAndTopics { [weak self] result in
            guard let self, isActive else { return }
            do {
                let (group, counts) = try result.get()
                let resolver = try SourceTopicResolver(plan: plan, partitionCounts: counts)
                if let context {
                    try updateInputTopics(resolver, declared: context.declaredTopics)
                } else if try hasInputTopics(resolver.matchingTopics, waited: loop.now - start) {
                    let declared = try resolver.declaredTopics(
                        groupTopics: group.sourceTopics, groupHasMembers: group.hasMembers)
                    try updateInputTopics(resolver, declared: declared)
                    then(declared)
                }
            } catch let error as ClientError where error.isTransient {
                // A few failed requests are normal while the group coordinator loads its state.
                if loop.now - start >= .seconds(5) {
                    log.warn(
                        .metadataRequestFailed,
                        "The request to resolve the source patterns failed and will be retried: \(error)"
                    )
                }
            } catch {
                return fail(
                    (error as? ClientError).map { ApplicationError(.broker, $0.description) }
                        ?? error)
            }
            let interval = min(settings.client.metadataMaxAge, Self.patternRefreshIntervalMax)
            let delay = context == nil ? .seconds(1) : max(interval, .seconds(1))
            loop.scheduleTimer(at: loop.now + delay) { [weak self] in
                self?.matchPatterns(since: start, then: then)
            }
        }
    }

    /// Fetches the partition counts of all topics. Before the threads start, this method also describes the group.
    private func fetchGroupAndTopics(
        then: @escaping LoopAdmin.Completion<(group: GroupSourceTopics, counts: [String: Int])>
    ) {
        let fetchTopics = { [cluster] (group: GroupSourceTopics) in
            cluster.fetchTopics(nil) { then($0.map { (group, $0.mapValues(\.partitions.count)) }) }
        }
        guard context == nil else { return fetchTopics(GroupSourceTopics()) }
        cluster.fetchSourceTopics(of: settings.applicationID) { result in
            switch result {
            case .success(let group): fetchTopics(group)
            case .failure(let error): then(.failure(error))
            }
        }
    }

    private func updateInputTopics(_ resolver: SourceTopicResolver, declared: Topics) throws {
        let (topics, problems) = try resolver.inputTopics(declared: declared)
        if !problems.isEmpty { log.warn(.inputTopicIgnored, problems.joined(separator: " ")) }
        guard topics != status.update({ exchange(&$0.inputTopics, with: topics) }) else { return }
        log.write(
            .info, .inputTopicsChanged, "The input topics are \(topics.values.joined().sorted()).")
        for index in threads.keys.sorted() { threads[index]?.post { $0.refreshMetadata() } }
    }

    /// Returns true if every sub-topology has an input topic.
    /// - Throws: `ApplicationError` once the instance has waited for `missing.topic.timeout.ms`.
    private func hasInputTopics(_ topics: Topics, waited: Duration) throws(ApplicationError) -> Bool
    {
        guard let empty = plan.subtopologies.first(where: { topics[$0.id]?.isEmpty != false })
        else { return true }
        let problem = "No topic matches the patterns \(empty.sourcePatterns)."
        guard waited < settings.runtime.missingTopicTimeout else {
            throw ApplicationError(
                .missingTopics,
                "\(problem) Create a matching topic, and start the application again.")
        }
        log.warn(.topicsMissing, "\(problem) The application is waiting for a matching topic.")
        return false
    }
}

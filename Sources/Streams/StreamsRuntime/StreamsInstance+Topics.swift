internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// The resolution of source topic patterns to topic names. Brokers support neither patterns nor topology updates in a
/// running streams group, so a pattern stands for the topics that match when the instance starts.
extension StreamsInstance {
    /// Passes the input topics of each sub-topology to `then`, once every sub-topology has at least one input topic.
    func resolveInputTopics(then: @escaping ([Int: [String]]) -> Void) {
        guard plan.subtopologies.contains(where: { !$0.sourcePatterns.isEmpty }) else {
            return then(
                Dictionary(uniqueKeysWithValues: plan.subtopologies.map { ($0.id, $0.inputTopics) })
            )
        }
        matchPatterns(since: loop.now, then: then)
    }

    private func matchPatterns(since start: Instant, then: @escaping ([Int: [String]]) -> Void) {
        guard isActive else { return }
        cluster.fetchTopics(nil) { [weak self] result in
            guard let self, isActive else { return }
            do {
                let topics = try inputTopics(among: result.get().keys.sorted())
                try handleMatchedTopics(topics, waited: loop.now - start, then: then)
            } catch let error as ClientError where error.isTransient {
                log.warn(
                    about: "patterns",
                    "The request to list the cluster's topics failed and will be retried: \(error)")
            } catch {
                return fail(
                    (error as? ClientError).map { ApplicationError(.broker, $0.description) }
                        ?? error)
            }
            let delay =
                context == nil ? .seconds(1) : max(settings.client.metadataMaxAge, .seconds(1))
            loop.scheduleTimer(at: loop.now + delay) { [weak self] in
                self?.matchPatterns(since: start, then: then)
            }
        }
    }

    private func inputTopics(among names: [String]) throws -> [Int: [String]] {
        var taken = Set(
            plan.merged.inputTopics + plan.merged.changelogTopics.map(\.name)
                + (plan.global?.sourceTopics ?? []))
        var topics: [Int: [String]] = [:]
        for part in plan.subtopologies {
            topics[part.id] =
                (part.inputTopics
                + (try part.topicsRead(among: names).filter { taken.insert($0).inserted })).sorted()
        }
        return topics
    }

    private func handleMatchedTopics(
        _ topics: [Int: [String]], waited: Duration, then: ([Int: [String]]) -> Void
    )
        throws(ApplicationError)
    {
        if let context {
            let new = Set(topics.values.joined()).subtracting(context.inputTopics.values.joined())
            guard !new.isEmpty else { return }
            return log.write(
                .warning,
                "Topics \(new.sorted()) now match a source pattern. To read these topics, stop all "
                    + "instances, and start the application again."
            )
        }
        guard let empty = plan.subtopologies.first(where: { topics[$0.id]?.isEmpty != false })
        else { return then(topics) }
        let problem = "No topic matches the patterns \(empty.sourcePatterns)."
        guard waited < settings.runtime.missingTopicTimeout else {
            throw ApplicationError(
                .missingTopics,
                "\(problem) Create a matching topic, and start the application again.")
        }
        log.warn(about: "patterns", "\(problem) The application is waiting for a matching topic.")
    }
}

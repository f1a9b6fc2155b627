internal import Groups
internal import Metadata
package import Model
package import Patterns
internal import Ports
internal import ServerCore
internal import Telemetry

/// Regular expression subscriptions, which are compiled and matched on a background thread.
extension GroupCoordinator {
    /// Validates `pattern` and calls `body` with the error, or with nil if it is valid. Calls `onRejection` instead if
    /// the coordinator has been unloaded in the meantime or the background queue is full.
    package func validateRegex(
        _ pattern: Identifier, in group: Identifier,
        onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator, PatternError?) -> Void
    ) {
        guard !stateMachine.hasResolved(pattern, in: group) else {
            body(self, nil)
            return
        }
        let image = context.image
        let home = LoopBound(self, on: context.loop)
        let loop = context.loop
        let isQueued = log.runInBackground {
            let patternError = Self.validationError(of: pattern, image)
            loop.post {
                let coordinator = home.take()
                if let rejection = coordinator.rejection {
                    onRejection(rejection)
                } else {
                    body(coordinator, patternError)
                }
            }
        }
        if !isQueued { onRejection(.coordinatorNotAvailable) }
    }

    private static func validationError(of pattern: Identifier, _ image: MetadataImage)
        -> PatternError?
    {
        do throws(PatternError) {
            _ = try TopicPattern.compile(pattern.text).matching(names(in: image))
            return nil
        } catch {
            return error
        }
    }

    /// The backoff before regex subscription matching is retried when the background queue is full.
    static let retryBackoff = Duration.seconds(1)

    /// Schedules matching of the group's regex subscriptions against all topic names.
    func scheduleRegexResolution(_ group: Identifier) {
        // Defer to the end of the loop iteration, because the subscribing member's record may follow this effect.
        context.loop.atEndOfIteration { [weak self] in self?.resolveRegexes(group) }
    }

    /// Stores the principal that sent a member's heartbeat. The group's regex subscriptions match only topics that this
    /// principal may describe.
    package func recordHeartbeat(
        from principal: Identifier, in group: Identifier, subscribing isSubscribing: Bool
    ) {
        guard isSubscribing || subscribers.isAwaitingPrincipal(group) else { return }
        if subscribers.record(principal, in: group) { scheduleRegexResolution(group) }
    }

    private func resolveRegexes(_ group: Identifier) {
        let patterns = stateMachine.patterns(of: group)
        let image = context.image
        let authorizer = context.authorizer
        // After a failover the principal is unknown until a member sends a heartbeat.
        let isNeeded = authorizer != nil && !patterns.isEmpty
        guard let subscriber = subscribers.subscriber(of: group, needed: isNeeded) else { return }
        let home = LoopBound(self, on: context.loop)
        let loop = context.loop
        let isQueued = log.runInBackground {
            let names = Self.names(in: image)
            var found: [(pattern: Identifier, topics: [Identifier])] = []
            var failures: [(pattern: Identifier, error: PatternError)] = []
            for (pattern, hosts) in patterns {
                do throws(PatternError) {
                    let matching = try TopicPattern.compile(pattern.text).matching(names).map(
                        Identifier.init)
                    let authorized = matching.filter {
                        authorizer.allowsDescribe($0, to: subscriber, from: hosts)
                    }
                    found.append((pattern, authorized))
                } catch {
                    failures.append((pattern, error))
                }
            }
            let done = (found, failures)
            loop.post { home.take().handleMatches(group, done.0, done.1, image) }
        }
        guard !isQueued else { return }
        context.loop.scheduleTimer(at: context.loop.now + Self.retryBackoff) { [weak self] in
            self?.resolveRegexes(group)
        }
    }

    private func handleMatches(
        _ group: Identifier, _ found: [(pattern: Identifier, topics: [Identifier])],
        _ failures: [(pattern: Identifier, error: PatternError)], _ image: MetadataImage
    ) {
        for failure in failures {
            context.node.log.warn(
                "patternMatchingFailed",
                ["group": group, "pattern": failure.pattern, "cause": "\(failure.error)"])
        }
        handle { stateMachine, now, time in
            stateMachine.applyResolvedRegexes(
                group, found, version: image.position.lastOffset.rawValue, now: now, time: time)
        }
    }

    /// Returns the topic names that a pattern can match. As in Kafka, they include the internal topics.
    private static func names(in image: MetadataImage) -> [String] {
        var names: [String] = []
        image.topics.forEach { _, topic in names.append(topic.name.text) }
        return names.sorted()
    }
}

extension Optional<Authorizer> {
    /// Returns true if `principal`, the latest subscriber, may describe `topic` from the host of every member.
    fileprivate func allowsDescribe(
        _ topic: Identifier, to principal: Identifier, from hosts: Set<Identifier>
    ) -> Bool {
        guard let self else { return true }
        return hosts.allSatisfy {
            self.allows(
                principal, from: Identifier(String($0.text.drop { $0 == "/" })), to: .describe,
                .topic, topic)
        }
    }
}

/// The principal that last subscribed in each group, used to filter pattern matches by ACLs.
struct RegexSubscriberPrincipals {
    /// The maximum number of groups to track. At the limit the table is cleared, and later heartbeats refill it.
    static let countMax = 10_000

    private var principals: [Identifier: Identifier] = [:]
    /// The groups whose pattern matching waits for a member's heartbeat to supply a principal.
    private var awaitingPrincipal: Set<Identifier> = []

    func isAwaitingPrincipal(_ group: Identifier) -> Bool {
        !awaitingPrincipal.isEmpty && awaitingPrincipal.contains(group)
    }

    /// Stores the principal of the group's latest subscriber. Returns true if the group's pattern matching was waiting
    /// for a principal.
    mutating func record(_ principal: Identifier, in group: Identifier) -> Bool {
        if principals.count >= Self.countMax { principals.removeAll() }
        principals[group] = principal
        return awaitingPrincipal.remove(group) != nil
    }

    /// Returns the principal of the group's latest subscriber, or the anonymous principal if `isNeeded` is false. If
    /// the principal is unknown, marks the group as waiting for a heartbeat and returns nil.
    mutating func subscriber(of group: Identifier, needed isNeeded: Bool) -> Identifier? {
        guard isNeeded else { return AclBinding.anonymous }
        if let known = principals[group] { return known }
        awaitingPrincipal.insert(group)
        return nil
    }
}

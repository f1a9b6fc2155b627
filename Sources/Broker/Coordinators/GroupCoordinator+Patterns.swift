internal import Groups
internal import Metadata
internal import Model
internal import Patterns
internal import Ports
internal import Security
internal import Telemetry

/// Patterns are compiled and matched away from the loop.
extension GroupCoordinator {
    /// Runs `body` with what is wrong with a pattern (nil: nothing), if the coordinator still is one then.
    func check(
        _ pattern: Identifier, in group: Identifier,
        refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator, PatternError?) -> Void
    ) {
        guard !mind.knows(pattern, in: group) else {
            body(self, nil)
            return
        }
        let image = shard.image
        let home = LoopBound(self, on: shard.loop)
        let loop = shard.loop
        let isTaken = log.inBackground {
            let fault = Self.fault(of: pattern, image)
            loop.post {
                let coordinator = home.take()
                if let refusal = coordinator.refusal {
                    refused(refusal)
                } else {
                    body(coordinator, fault)
                }
            }
        }
        if !isTaken { refused(.coordinatorNotAvailable) }
    }

    private static func fault(of pattern: Identifier, _ image: MetadataImage) -> PatternError? {
        do throws(PatternError) {
            _ = try TopicPattern.compile(pattern.text).matching(names(in: image))
            return nil
        } catch {
            return error
        }
    }

    /// How long the patterns of a group wait when too much is being worked out already.
    static let retryAfter = Duration.seconds(1)

    /// Matches the patterns of a group with all topics.
    func resolve(_ group: Identifier) {
        // At the end of the turn: the record of the member whose pattern it is may only come behind this effect.
        shard.loop.atEndOfTurn { [weak self] in self?.match(group) }
    }

    /// A member has sent a heartbeat as `principal`. What its group's patterns match is what he may see.
    func heard(from principal: Identifier, in group: Identifier, subscribing isSubscribing: Bool) {
        guard isSubscribing || subscribers.isLacking(group) else { return }
        if subscribers.note(principal, in: group) { resolve(group) }
    }

    private func match(_ group: Identifier) {
        let patterns = mind.patterns(of: group)
        let image = shard.image
        let authorizer = shard.authorizer
        // After a failover nobody knows who the members are before one of them is heard.
        let isNeeded = authorizer != nil && !patterns.isEmpty
        guard let subscriber = subscribers.subscriber(of: group, needed: isNeeded) else { return }
        let home = LoopBound(self, on: shard.loop)
        let loop = shard.loop
        let isTaken = log.inBackground {
            let names = Self.names(in: image)
            var found: [(pattern: Identifier, topics: [Identifier])] = []
            var failures: [(pattern: Identifier, error: PatternError)] = []
            for (pattern, hosts) in patterns {
                do throws(PatternError) {
                    let matching = try TopicPattern.compile(pattern.text).matching(names).map(
                        Identifier.init)
                    let shown = matching.filter {
                        authorizer.shows($0, to: subscriber, from: hosts)
                    }
                    found.append((pattern, shown))
                } catch {
                    failures.append((pattern, error))
                }
            }
            let done = (found, failures)
            loop.post { home.take().matched(group, done.0, done.1, image) }
        }
        guard !isTaken else { return }
        shard.loop.arm(at: shard.loop.now + Self.retryAfter) { [weak self] in self?.match(group) }
    }

    private func matched(
        _ group: Identifier, _ found: [(pattern: Identifier, topics: [Identifier])],
        _ failures: [(pattern: Identifier, error: PatternError)], _ image: MetadataImage
    ) {
        for failure in failures {
            shard.node.log.warn(
                "patternNotMatched",
                ["group": group, "pattern": failure.pattern, "cause": "\(failure.error)"])
        }
        handle { mind, now, time in
            mind.resolved(
                group, found, version: image.position.lastOffset.rawValue, now: now, time: time)
        }
    }

    /// What a pattern may match: no internal topic, as where clients match it themselves.
    private static func names(in image: MetadataImage) -> [String] {
        var names: [String] = []
        image.topics.forEach { _, topic in
            if !InternalTopics.contains(topic.name) { names.append(topic.name.text) }
        }
        return names.sorted()
    }
}

extension Optional<Authorizer> {
    /// Whether a pattern may stand for a topic: who subscribed by it last may see that, from where any member is.
    fileprivate func shows(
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

/// Who subscribed by the patterns of a group, where rules tell what he may see.
struct PatternSubscribers {
    /// So many groups are remembered; then it begins anew, with whom is heard next.
    static let countMax = 10_000

    private var principals: [Identifier: Identifier] = [:]
    /// Groups whose patterns wait for a member to be heard.
    private var lacking: Set<Identifier> = []

    func isLacking(_ group: Identifier) -> Bool { !lacking.isEmpty && lacking.contains(group) }

    /// Whether the patterns of the group waited for it.
    mutating func note(_ principal: Identifier, in group: Identifier) -> Bool {
        if principals.count >= Self.countMax { principals.removeAll() }
        principals[group] = principal
        return lacking.remove(group) != nil
    }

    /// Nil if it is needed and not known: then the group is lacking it.
    mutating func subscriber(of group: Identifier, needed isNeeded: Bool) -> Identifier? {
        guard isNeeded else { return AccessRule.anonymous }
        if let known = principals[group] { return known }
        lacking.insert(group)
        return nil
    }
}

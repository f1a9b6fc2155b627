internal import InternalRecords
internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// The methods that verify that exactly one of the two clusters accepts writes to a topic. If both clusters accept
/// writes, or if neither does, the cluster mirror must report the problem.
extension FailoverScenario {
    private static let shortSwitchTimeout = Duration.seconds(4)
    /// If the link between the clusters fails during a switch, the mirror must cancel the switch and report the
    /// cancellation within this time.
    private static let cancellationTimeout = Duration.seconds(40)

    /// Returns the topics in a cluster that a switch has made read-only.
    private func fencedTopics(in site: SimulatedSite) -> [Identifier] {
        let image = site.cluster.checker.committedMetadata
        var names: [Identifier] = []
        image.forEachTopic { if image.fence(ofTopic: $0.name) != nil { names.append($0.name) } }
        return names
    }

    /// Starts to run the mirror command `--describe` repeatedly in the cluster `site`, until the output has a problem
    /// or a warning that starts with `prefix`. This method does not wait for that output. To wait for it, wait until
    /// `site.admin.isIdle` is true.
    private func describe(in site: SimulatedSite, untilReported prefix: String) {
        site.execute(command(.describe)) { result in
            result.mirrors.flatMap { $0.problems + $0.warnings }.contains { $0.hasPrefix(prefix) }
        }
    }

    /// Checks the mirror's former source cluster, which is running again after a failover.
    ///
    /// - After a switch (`wasSwitched`), the topics in the former source cluster must be read-only.
    /// - After an unplanned failover, these topics are still writable. The mirror must then report that both clusters
    ///   accept writes.
    func checkFormerSource(wasSwitched: Bool) throws(MirrorViolation) {
        guard wasSwitched else {
            describe(in: writable, untilReported: "Both clusters accept writes")
            return try wait(until: "the mirror reports two writable sites") {
                writable.admin.isIdle
            }
        }
        let moved =
            writable.cluster.checker.committedMetadata.clusterMirror(Self.mirrorName)?.topics ?? []
        if let topic = Set(moved.map(\.name)).subtracting(fencedTopics(in: standby)).min() {
            throw MirrorViolation(
                "oneSiteIsWritable", "both sites accept writes to \(topic) after a switch")
        }
    }

    /// Begins a switch, and breaks the link between the clusters as soon as the source cluster is read-only. Checks
    /// that the brokers cancel the switch and make the source cluster writable again, without any further request from
    /// the command-line tool.
    func interruptSwitch() throws(MirrorViolation) {
        for site in [writable, standby] { site.endFaults() }
        try waitUntilHealthy([writable, standby])
        try excludeLeftoverTopic()
        var request = command(.switchOver, topics: [".*"])
        request.timeoutMs = Int32(Self.shortSwitchTimeout.inMilliseconds)
        standby.execute(request) { $0.code == 0 }
        try wait(until: "the switch has begun") { standby.admin.isIdle }
        try wait(until: "the source is read-only, or the switch is cancelled") {
            !fencedTopics(in: writable).isEmpty
                || !mirroredTopics.contains { $0.state.phase == .switching }
        }
        if !fencedTopics(in: writable).isEmpty {
            timeline.add("the link fails during a switch")
            forEachLink { standby.cluster.network.cut(from: $0, to: $1) }
            describe(in: standby, untilReported: "Neither cluster may accept writes")
            // Advance the time directly, because `wait(until:_:)` would repair the link between the clusters.
            let deadline = time.now + Self.cancellationTimeout
            while !standby.admin.isIdle, time.now < deadline, !time.isHalted {
                advance(.milliseconds(100))
            }
            guard standby.admin.isIdle else {
                throw MirrorViolation(
                    "oneSiteIsWritable", "no site accepts writes, and the mirror does not report it"
                )
            }
        }
        try wait(until: "the source is writable again") {
            fencedTopics(in: writable).isEmpty
                && mirroredTopics.allSatisfy(\.state.replacedConfigs.isEmpty)
        }
    }

    /// Repeats a switch until all topics have failed over. One `--switch` command misses the topics that the mirror
    /// adds while the command runs. Before each repetition, this method checks that the verification request
    /// (`verifySwitch`) fails and advises the user to repeat the command.
    func switchRemainingTopics() throws(MirrorViolation) {
        while true {
            try wait(until: "the switch has ended") {
                standby.admin.isIdle
                    && !mirroredTopics.contains {
                        [.switching, .stopping].contains($0.state.phase)
                    }
            }
            guard let topic = mirroredTopics.first(where: { $0.state.phase != .stopped }) else {
                return
            }
            timeline.add("the switch has not moved \(topic.name)")
            standby.execute(command(.verifySwitch, topics: [".*"])) {
                $0.message.contains("Repeat the command")
            }
            try wait(until: "the verification reports \(topic.name)") { standby.admin.isIdle }
            standby.execute(command(.switchOver, topics: [".*"])) { $0.code == 0 }
        }
    }

    // MARK: Leftover topics

    /// The topic that exists only in the standby cluster after the last failover (`leftoverTopic`). Nil if there is no
    /// such topic, or if the mirror's definition excludes the topic.
    private var unprotectedTopic: Identifier? {
        let definition = standby.cluster.checker.committedMetadata.definition(
            ofMirror: Self.mirrorName)
        return leftoverTopic.flatMap {
            definition?.excludedTopics.contains($0.text) == true ? nil : $0
        }
    }

    /// Checks that a switch is rejected if the mirror cannot copy one of its topics. Then excludes that topic from the
    /// mirror, so that a failover can succeed.
    ///
    /// The check uses `leftoverTopic`, which matches the mirror's topic patterns. The mirror cannot copy this topic,
    /// because the topic exists in the destination cluster but not in the source cluster.
    func excludeLeftoverTopic() throws(MirrorViolation) {
        guard let topic = unprotectedTopic else { return }
        var preview = command(.switchOver, topics: [".*"])
        preview.isDryRun = true
        standby.execute(preview) { $0.message.contains("\(topic) is selected but not protected") }
        try wait(until: "a switch is rejected because of \(topic)") { standby.admin.isIdle }
        var exclusion = command(.start, topics: [BankApplication.ledger.text])
        exclusion.excludedTopics = [topic.text]
        standby.execute(exclusion) { $0.code == 0 }
        try wait(until: "\(topic) is excluded") { standby.admin.isIdle }
    }

    /// Checks `reported`, the topics that a failover has reported as not copied. The list must contain exactly
    /// `unprotectedTopic`, or be empty if `unprotectedTopic` is nil. The scenario creates that topic in the source
    /// cluster so late that the mirror cannot copy it before the failover.
    func checkReport(ofUnprotected reported: [Identifier]) throws(MirrorViolation) {
        let expected = [unprotectedTopic].compactMap { $0 }
        if let topic = expected.first { timeline.add("the failover must report \(topic)") }
        guard reported == expected else {
            throw MirrorViolation(
                "leftoverTopicsAreReported", "found \(reported) instead of \(expected)")
        }
    }
}

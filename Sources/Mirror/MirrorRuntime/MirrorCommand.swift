internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// The execution of one mirror command on the broker that has received it. The command first makes all checks, and then
/// submits one atomic change, so a rejected command changes nothing.
final class MirrorCommand {
    typealias SourceFactory = (ClusterMirrorDefinition, Identifier) throws(MirrorError) ->
        MirrorSource

    /// The backoff before the command recomputes and resubmits a metadata change. The controller rejects a change if
    /// the mirror has updated its own metadata since the command computed that change.
    private static let conflictBackoff = Duration.milliseconds(20)
    private static let conflictTimeout = Duration.seconds(10)

    let command: ClusterMirrorCommand
    let manager: MirrorManager
    let makeSource: SourceFactory
    private var completion: ((ClusterMirrorResult) -> Void)?
    var result = ClusterMirrorResult()
    var client: SourceCluster?
    /// True if this `--start` command must also start to mirror the schema registry's topic.
    private var impliesSchemas = false

    init(
        _ command: ClusterMirrorCommand, _ manager: MirrorManager,
        makeSource: @escaping SourceFactory
    ) {
        (self.command, self.manager, self.makeSource) = (command, manager, makeSource)
    }

    var context: ShardContext { manager.context }
    var name: Identifier { command.mirrorName }

    func run(then: @escaping (ClusterMirrorResult) -> Void) {
        completion = then
        attempt { () throws(MirrorError) in
            switch ClusterMirrorAction(rawValue: command.actionCode) {
            case .describe: describe(name.isEmpty ? context.image.clusterMirrorNames[...] : [name])
            case .create: try create()
            case .alter: try alter()
            case .delete:
                submit { [self] () throws(MirrorError) in
                    ClusterMirrorChange(
                        mirrorName: name, expectedRevision: try planner().mirror.revision,
                        isDeletion: true)
                }
            case .start: try start()
            case .switchOver: try startSwitch()
            case .pause: changePhases(by: .pause)
            case .resume: changePhases(by: .resume)
            case .stop: try stop(since: context.loop.now)
            case .verifySwitch: try verifySwitch()
            case nil: throw MirrorError("The action \(command.actionCode) is not supported.")
            }
        }
    }

    /// Runs one step of the command, and rejects the command if the step throws.
    func attempt(_ step: () throws(MirrorError) -> Void) {
        do { try step() } catch { reject(error) }
    }

    private func reject(_ error: MirrorError) {
        result = ClusterMirrorResult(error.code, error.description.truncated(toBytes: 4_000))
        finish()
    }

    func finish() {
        client.take()?.admin.close()
        completion.take()?(result)
    }

    func planner(of name: Identifier? = nil) throws(MirrorError) -> MirrorPlanner {
        let name = name ?? self.name
        guard let mirror = context.image.clusterMirror(name) else {
            throw MirrorError(
                "Mirror \(name) does not exist in this cluster. Send the command to the mirror's "
                    + "destination, and list its mirrors with --list.",
                code: .resourceNotFound)
        }
        return MirrorPlanner(
            mirror, in: context.image, settings: try MirrorSettings(mirror.definition),
            clusterID: context.node.clusterID, broker: context.brokerSettings)
    }

    /// Submits the metadata change that `derive` computes, and reports the outcome as the command's result.
    ///
    /// - Parameter lastStep: A step that runs after the change, and that must finish the command.
    func submit(
        until deadline: Instant? = nil, lastStep: (() -> Void)? = nil,
        _ derive: @escaping () throws(MirrorError) -> ClusterMirrorChange
    ) {
        let (loop, deadline) = (context.loop, deadline ?? context.loop.now + Self.conflictTimeout)
        attempt { () throws(MirrorError) in
            var change = try derive()
            change.validateOnly = command.isDryRun
            manager.submit(change) { [self] outcome in
                let code = ErrorCode(rawValue: outcome.code)
                if code == .invalidUpdateVersion, loop.now < deadline {
                    loop.scheduleTimer(at: loop.now + Self.conflictBackoff) { [self] in
                        submit(until: deadline, lastStep: lastStep, derive)
                    }
                    return
                }
                guard code == .none else { return reject(MirrorError(outcome.message, code: code)) }
                result.revision = outcome.revision
                if !command.isDryRun, let action = ClusterMirrorAction(rawValue: command.actionCode)
                {
                    context.node.log.info(
                        "mirrorChanged",
                        [
                            "mirror": name, "action": "\(action)",
                            "topics": result.selectedTopics.count,
                        ])
                }
                if let lastStep { return lastStep() }
                impliesSchemas ? startSchemas() : finish()
            }
        }
    }

    // MARK: Describing

    private func describe(_ names: ArraySlice<Identifier>) {
        guard let name = names.first else { return finish() }
        manager.queryProgress(ClusterMirrorQuery(mirrorName: name)) { [self] progress in
            attempt { () throws(MirrorError) in
                if !self.name.isEmpty || context.image.revision(ofMirror: name) != nil {
                    let planner = try planner(of: name)
                    result.revision = planner.mirror.revision
                    result.mirrors.append(
                        planner.describe(progress, localTime: context.loop.wallTime))
                }
                describe(names.dropFirst())
            }
        }
    }

    // MARK: Definitions

    /// Connects to the source cluster, and calls `step` with the source's topology.
    private func connect(
        _ definition: ClusterMirrorDefinition,
        then step: @escaping (SourceCluster, ClusterTopology) throws(MirrorError) -> Void
    ) throws(MirrorError) {
        let source = try makeSource(definition, name)
        if let problem = source.clientProblem { throw MirrorError(problem, code: .invalidConfig) }
        if !command.properties.isEmpty {
            result.warnings += source.warnings.map { $0.truncated(toBytes: 2_000) }
        }
        let client = source.makeClient()
        self.client = client
        client.topology { [self] found in
            attempt { () throws(MirrorError) in
                guard let topology = found.value else {
                    throw MirrorError(
                        "The source is unavailable. \(found.error?.description ?? "")")
                }
                guard topology.clusterID != context.node.clusterID else {
                    throw MirrorError(
                        "The source has this cluster's own ID \(topology.clusterID), and a cluster cannot mirror "
                            + "itself. Set bootstrap.servers in the mirror's properties to another cluster."
                    )
                }
                guard
                    definition.sourceClusterID.isEmpty
                        || definition.sourceClusterID == topology.clusterID
                else {
                    throw MirrorError(
                        "The source's addresses belong to cluster \(topology.clusterID), but mirror \(name) copies "
                            + "cluster \(definition.sourceClusterID). To copy the other cluster, delete the mirror and "
                            + "create it again.")
                }
                try step(client, topology)
            }
        }
    }

    private var properties: [ClusterMirrorDefinition.Property] {
        command.properties.map { .init(name: $0.name, value: $0.value) }
    }

    private func create() throws(MirrorError) {
        let check = { [self] () throws(MirrorError) in
            guard context.image.revision(ofMirror: name) != nil else { return }
            throw MirrorError(
                "Mirror \(name) already exists. Change its properties with --alter.",
                code: .duplicateResource)
        }
        try check()
        try connect(ClusterMirrorDefinition(properties: properties)) { [self] _, topology in
            let definition = ClusterMirrorDefinition(
                sourceClusterID: topology.clusterID, properties: properties)
            submit { [self] () throws(MirrorError) in
                try check()
                return ClusterMirrorChange(mirrorName: name, definition: definition.encoded())
            }
        }
    }

    private func alter() throws(MirrorError) {
        let altered = { [self] () throws(MirrorError) -> (ClusterMirrorDefinition, Int64) in
            let mirror = try planner().mirror
            var definition = mirror.definition
            definition.properties = properties
            return (definition, mirror.revision)
        }
        try connect(try altered().0) { [self] _, _ in
            submit { [self] () throws(MirrorError) in
                let (definition, revision) = try altered()
                return ClusterMirrorChange(
                    mirrorName: name, expectedRevision: revision, definition: definition.encoded(),
                    followedConfigs: try MirrorSettings(definition).followedConfigs)
            }
        }
    }

    // MARK: Topics

    private func start() throws(MirrorError) {
        let planner = try planner()
        impliesSchemas = try planner.impliesSchemas(command)
        try connect(planner.mirror.definition) { [self] (client, topology) throws(MirrorError) in
            let topics = SourceTopic.all(in: topology)
            let names = try planner.topics(toStartFor: command, among: Array(topics.keys))
            result.selectedTopics = names
            if names.isEmpty {
                result.warnings.append(
                    "No topic of the source matches yet, or the source denies DESCRIBE on the matching topics."
                )
            }
            client.unreadableTopics(among: names, in: topology) { [self] unreadable in
                if let error = unreadable.error {
                    return reject(MirrorError("The source is unavailable. \(error)"))
                }
                if let topic = unreadable.value?.first {
                    return reject(
                        MirrorError(
                            "The source denies READ on topic \(topic). Grant that permission."))
                }
                client.configs(of: names) { [self] found in
                    if let problem = found.error?.description ?? found.value?.problem {
                        return reject(MirrorError(problem))
                    }
                    start(found.value?.configs ?? [:], with: client, in: topology)
                }
            }
        }
    }

    /// Starts to mirror the selected topics. Compares a topic's logs first if both clusters already have the topic.
    private func start(
        _ configs: [Identifier: SourceTopicConfigs], with client: SourceCluster,
        in topology: ClusterTopology
    ) {
        let image = context.image
        var existing: [Identifier: TopicID] = [:]
        for name in result.selectedTopics {
            guard let id = image.topicID(named: name) else { continue }
            if image.mirroredTopic(id)?.state.phase ?? .stopped == .stopped { existing[name] = id }
        }
        client.candidates(configs, comparing: Set(existing.keys), in: topology) {
            [self] candidates, failure in
            if let cause = failure?.description {
                return reject(
                    MirrorError(
                        "Nothing has changed, because the clusters cannot be compared. \(cause)"))
            }
            let ids = result.selectedTopics.compactMap { existing[$0]?.uuid }
            manager.queryProgress(ClusterMirrorQuery(mirrorName: name, otherTopicIDs: ids)) {
                [self] in
                start(candidates, sourceTopics: Set(topology.partitions.keys.map(\.topic)), $0)
            }
        }
    }

    private func start(
        _ candidates: [MirrorPlanner.Candidate], sourceTopics: Set<Identifier>,
        _ progress: MirrorProgress
    ) {
        let earlierWarnings = result.warnings
        submit { [self] () throws(MirrorError) in
            let planner = try planner()
            let plan = try planner.start(
                candidates, for: command, sourceTopics: sourceTopics, progress: progress,
                defaultReplicationFactor: context.brokerSettings.int("default.replication.factor"),
                now: context.loop.wallTime)
            result.warnings = earlierWarnings + plan.warnings
            try report(plan.summary, rejection: plan.rejection)
            return plan.change
        }
    }

    /// Stores `summary` in the command's result. If `rejection` is set, this method throws an error with that message.
    /// In a dry run, the method adds the message to the result's warnings instead.
    func report(_ summary: [String], rejection: String?) throws(MirrorError) {
        result.summary = summary.map { $0.truncated(toBytes: 4_000) }
        guard let rejection else { return }
        guard !command.isDryRun else { return result.warnings.append(rejection) }
        throw MirrorError((["Nothing has changed. \(rejection)"] + summary).joined(separator: "\n"))
    }

    /// Starts to mirror the schema registry's topic. If that fails, the command only returns a warning, because the
    /// operator has not asked for this topic, and the requested topics are already being mirrored.
    private func startSchemas() {
        var implied = command
        (implied.topics, implied.excludedTopics) = ([SchemaIDs.topic.text], [])
        MirrorCommand(implied, manager, makeSource: makeSource).run { [self] outcome in
            if ErrorCode(rawValue: outcome.code) == .none {
                result.revision = outcome.revision
                result.selectedTopics += outcome.selectedTopics
                result.summary += outcome.summary
            } else {
                result.warnings.append("The source's schemas are not mirrored. \(outcome.message)")
            }
            finish()
        }
    }

    /// Starts a switch. If the source cluster does not permit making its topics read-only, the switch instead waits for
    /// the producers to stop, and the command returns a warning.
    private func startSwitch() throws(MirrorError) {
        let planner = try planner()
        let names = try planner.topics(selectedBy: command).filter { !$0.state.phase.isDetached }
            .map(\.name)
        guard !names.isEmpty else { return changePhases(by: .switchOver) }
        try connect(planner.mirror.definition) { [self] (client, topology) throws(MirrorError) in
            try planner.checkSwitch(command, sourceTopics: topology.partitions.keys.map(\.topic))
            guard !command.areProducersStopped else { return changePhases(by: .switchOver) }
            client.fence(names, validateOnly: true) { [self] error in
                if case .rejected(let code, let message)? = error, code.retryPolicy == .fail {
                    result.warnings.append(
                        "The source does not let the mirror make its topics read-only (\(message ?? code.name)). Stop "
                            + "all producers now. The switch finishes when the topics have been idle for five seconds."
                    )
                    return changePhases(by: .switchOver)
                }
                if let error { return reject(MirrorError("The source is unavailable: \(error)")) }
                client.configs(of: names) { [self] found in
                    if let problem = found.error?.description ?? found.value?.problem {
                        return reject(MirrorError(problem))
                    }
                    changePhases(by: .switchOver, fenced: found.value?.configs ?? [:])
                }
            }
        }
    }

    /// Verifies the result of a switch. Rejects the command if a selected topic has not failed over, or if the source
    /// cluster has accepted records for such a topic since the switch.
    private func verifySwitch() throws(MirrorError) {
        let planner = try planner()
        let topics = try planner.topics(selectedBy: command)
        if let late = topics.first(where: { !$0.state.phase.isDetached }) {
            throw MirrorError(
                "The source has created topic \(late.name) during the switch. Repeat the command to switch "
                    + "that topic too.")
        }
        try connect(planner.mirror.definition) { [self] (client, topology) throws(MirrorError) in
            let names = topology.partitions.keys.map(\.topic)
            if let warning = try planner.warning(afterSwitch: command, sourceTopics: names) {
                result.warnings.append(warning)
            }
            let fenced = topics.filter { $0.state.wasSwitched && !$0.state.areProducersStopped }
            client.configs(of: fenced.map(\.name), keys: SwitchFence.configNames) {
                [self] found in
                if let problem = found.error?.description ?? found.value?.problem {
                    return reject(Self.uncheckedSource(problem))
                }
                // Check whether producers have written to the source topics since the switch. The switch made the
                // topics read-only, so only the topics that have become writable again need the check.
                let readOnly = Set((found.value?.configs ?? [:]).filter(\.value.isFenced).keys)
                let writable = topics.filter { !readOnly.contains($0.name) }
                completeFences(of: readOnly.sorted(), with: client) { [self] in
                    guard !writable.isEmpty else { return finish() }
                    compareEnds(of: writable, with: client, in: topology)
                }
            }
        }
    }

    /// Marks the switch as completed in the configs of the source cluster's `topics`. If that config change fails, this
    /// method only adds a warning, because the topics are already read-only.
    private func completeFences(
        of topics: [Identifier], with client: SourceCluster, then: @escaping () -> Void
    ) {
        guard !topics.isEmpty else { return then() }
        client.fence(topics, with: .completed, validateOnly: command.isDryRun) { [self] error in
            if let error {
                result.warnings.append(
                    "A Martlet source reports this switch as incomplete until you repeat the command, because "
                        + "the source's topic configs cannot be changed: \(error)")
            }
            then()
        }
    }

    private static func uncheckedSource(_ cause: String) -> MirrorError {
        MirrorError(
            "The topics are writable, but the source cannot be checked for later records. Repeat the "
                + "command before you move the clients. \(cause)")
    }

    private func compareEnds(
        of topics: [MirroredTopic], with client: SourceCluster, in topology: ClusterTopology
    ) {
        // Check that no client has written to the source since the switch.
        let expected = Self.failoverEnds(of: topics, in: topology)
        client.offsets(.latest, of: expected.map(\.0), in: topology, replicaID: .max) {
            [self] ends in
            if let failure = ends.failure { return reject(Self.uncheckedSource("\(failure)")) }
            if let (partition, end) = expected.first(where: { ends.values[$0.0]?.rawValue != $0.1 })
            {
                return reject(
                    MirrorError(
                        "The topics are writable, but the source has records from offset \(end) on in \(partition) "
                            + "that this cluster lacks. Stop the source's producers, and copy these records."
                    ))
            }
            result.warnings.append(
                "The source's topics are still writable. Do not start their producers there.")
            finish()
        }
    }

    private func changePhases(
        by action: ClusterMirrorAction, fenced: [Identifier: SourceTopicConfigs] = [:]
    ) {
        let earlierWarnings = result.warnings
        submit { [self] () throws(MirrorError) in
            let planner = try planner()
            let topics = try planner.topics(selectedBy: command)
            result.warnings = earlierWarnings + planner.warnings(of: action, for: topics)
            result.selectedTopics = topics.map(\.name)
            result.summary = planner.notes(aboutSwitchOf: topics, fenced: fenced)
            let deadline = context.loop.wallTime + .milliseconds(command.timeoutMs)
            return try planner.change(topics, by: action, fenced: fenced, deadline: deadline)
        }
    }
}

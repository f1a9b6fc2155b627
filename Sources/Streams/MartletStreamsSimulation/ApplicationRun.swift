internal import ClientRuntime
internal import Model
internal import SimulatedIO
internal import Simulation
internal import StreamsCore
internal import StreamsRuntime

/// One run of a `TopologySimulation`. The run produces input while it injects faults, waits for recovery, and reads the
/// output.
final class ApplicationRun: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private static let sessionTimeout = Duration.seconds(2)
    private static let inputInterval = Duration.milliseconds(100)
    /// The time within which the application must catch up after the faults, in addition to its commit intervals.
    private static let recoveryTimeout = Duration.seconds(90)
    private static let logLinesMax = 100_000

    private let simulation: TopologySimulation
    private let plan: TopologyPlan
    private let cluster: SimulatedCluster
    private let client: TopicClient
    private let startTime: Instant
    private var instances: [SimulatedInstance] = []
    private var log: [String] = []

    init(_ simulation: TopologySimulation, seed: UInt64) throws {
        self.simulation = simulation
        plan = try TopologyPlan(
            simulation.topology, applicationID: simulation.processing.applicationID)
        let session = Self.sessionTimeout.inMilliseconds
        cluster = SimulatedCluster(
            seed: seed,
            settings: [
                "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
                "log.retention.ms=-1", "num.partitions=\(simulation.partitionCount)",
                "group.streams.num.standby.replicas=\(simulation.standbyReplicas)",
                "group.streams.session.timeout.ms=\(session)",
                "group.streams.min.session.timeout.ms=\(session)",
                "group.streams.heartbeat.interval.ms=500",
                "group.streams.min.heartbeat.interval.ms=500",
                "group.streams.initial.rebalance.delay.ms=0",
                "group.streams.assignment.interval.ms=0",
            ])
        client = TopicClient(cluster, groupID: simulation.processing.applicationID)
        startTime = cluster.time.now
    }

    private var time: VirtualTime { cluster.time }

    func execute(reading topics: [String]) throws -> SimulationOutput {
        defer {
            for instance in instances { instance.kill() }
            cluster.end()
        }
        try startClusterAndInstances(outputs: topics)
        try injectFaultsAndInput()
        let inputs = try recoverFromFaults()
        try wait("The application did not process and commit all its input.") {
            client.isFlushed && client.isConsumed(inputs)
        }
        try wait("A warm-up task never became active.") {
            !instances.contains(where: \.hasWarmupTasks)
        }
        var ends: [TopicPartition: Int64]?
        try wait("The simulation could not fetch the end offsets of the output topics.") {
            ends = topics.isEmpty ? [:] : client.endOffsets(of: topics)
            return ends != nil
        }
        let committed = try client.read(upTo: ends ?? [:])
        try throwIfRunFailed()
        return SimulationOutput(log: log, committed: committed)
    }

    private func startClusterAndInstances(outputs: [String]) throws {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(30)) else {
            throw makeSimulationFailure("The brokers did not start.")
        }
        let globals = plan.global?.sourceTopics ?? []
        let internalTopics = (plan.merged.changelogTopics + plan.merged.repartitionSourceTopics)
            .map(\.name)
        let topics = Set(
            plan.merged.sourceTopics + globals + simulation.inputs.map(\.topic) + outputs)
        try client.createTopics(
            topics.subtracting(internalTopics).sorted(), partitions: simulation.partitionCount)
        client.produce(simulation.inputs.filter { globals.contains($0.topic) }.flatMap(\.records))
        try wait("The simulation could not produce the records of the global topics.") {
            client.isFlushed
        }
        for number in 1...simulation.instanceCount {
            instances.append(try makeInstance("instance \(number)"))
        }
        cluster.network.onRequestSent = { [unowned self] request, connection in
            for instance in instances
            where instance.shouldCrash(afterSending: request, on: connection) {
                time.schedule(after: time.microseconds(0...1000)) { [unowned self] in
                    crash(instance, losesDisk: false)
                }
            }
        }
        for instance in instances { instance.start() }
        try wait("The application did not start.") { instances.allSatisfy { $0.state == .running } }
    }

    private func makeInstance(_ name: String) throws -> SimulatedInstance {
        let instance = SimulatedInstance(name: name, cluster: cluster, plan: plan) { client in
            var settings = InstanceSettings(
                processing: simulation.processing, runtime: simulation.runtime, client: client
            ) {
                [unowned self] event in appendToTrace("\(name): \(event.level): \(event.message)")
            }
            settings.runtime.stateDirectory = "/state"
            settings.topologyDescription = simulation.topology.describe()
            settings.producer.transactionTimeout =
                settings.runtime.effectiveCommitInterval + .seconds(3)
            settings.consumer.maxWait = .milliseconds(500)
            return settings
        }
        try instance.settings.validate()
        return instance
    }

    // MARK: Faults

    private func injectFaultsAndInput() throws {
        let steps = max(Int(simulation.duration / Self.inputInterval), 1)
        let streams = simulation.inputs.filter {
            plan.global?.sourceTopics.contains($0.topic) != true
        }.map(\.records)
        var nextFault = time.now + randomDelay(upTo: simulation.faultInterval * 2)
        for step in 0..<steps {
            client.produce(
                streams.flatMap { $0[$0.count * step / steps..<$0.count * (step + 1) / steps] })
            let end = time.now + Self.inputInterval
            while nextFault < end, !simulation.faults.isEmpty, !time.isHalted {
                time.advance(max(nextFault - time.now, .zero))
                injectFault(simulation.faults[cluster.randomInt(0...simulation.faults.count - 1)])
                nextFault = time.now + randomDelay(upTo: simulation.faultInterval * 2)
            }
            time.advance(max(end - time.now, .zero))
            try throwIfRunFailed()
        }
    }

    private func injectFault(_ fault: TopologySimulation.Fault) {
        let instance = instances[cluster.randomInt(0...instances.count - 1)]
        guard instance.isHealthy || fault == .brokerCrash else { return }
        switch fault {
        case .instanceCrash: instance.requestsUntilCrash = cluster.randomInt(1...8)
        case .diskLoss: crash(instance, losesDisk: true)
        case .storeCorruption:
            appendToTrace("the stores of \(instance.name) are corrupted")
            instance.corruptStores()
        case .instancePause:
            appendToTrace("\(instance.name) is suspended")
            instance.pause()
            time.schedule(after: Self.sessionTimeout + randomDelay(upTo: .seconds(1))) {
                instance.resume()
            }
        case .rebalance where cluster.randomInt(0...1) == 0:
            appendToTrace("\(instance.name) changes its thread count")
            instance.changeThreadCount()
        case .rebalance:
            appendToTrace("\(instance.name) shuts down")
            instance.shutDown()
            time.schedule(after: .seconds(1) + randomDelay(upTo: .seconds(1))) { instance.start() }
        case .brokerCrash:
            guard cluster.nodes.allSatisfy({ $0.isRunning && $0.isServing }) else { return }
            let node = cluster.nodes[cluster.randomInt(0...cluster.nodes.count - 1)]
            appendToTrace("broker \(node.id.rawValue) is killed")
            node.kill()
            time.schedule(after: randomDelay(upTo: .seconds(2))) {
                if !node.isRunning { node.start() }
            }
        }
    }

    private func crash(_ instance: SimulatedInstance, losesDisk: Bool) {
        appendToTrace("\(instance.name) is killed" + (losesDisk ? " and loses its disk" : ""))
        instance.kill(losesDisk: losesDisk)
        // Most instances restart quickly. One restart in four can take long enough for the session to expire.
        let limit = cluster.randomInt(0...3) == 0 ? Self.sessionTimeout * 2 : .milliseconds(500)
        time.schedule(after: randomDelay(upTo: limit)) { instance.start() }
    }

    /// Cancels the scheduled instance crashes, and returns the topics that the application must read to the end.
    private func recoverFromFaults() throws -> [String] {
        appendToTrace("fault injection ends")
        for instance in instances { instance.requestsUntilCrash = nil }
        let matching = try simulation.inputs.map(\.topic).filter { topic in
            try plan.global?.sourceTopics.contains(topic) != true && plan.merged.reads(topic)
        }
        return Set(plan.merged.inputTopics + matching).sorted()
    }

    // MARK: Waiting and reporting

    private func wait(_ problem: String, until condition: () -> Bool) throws {
        let commits = simulation.runtime.effectiveCommitInterval * (2 * plan.subtopologies.count)
        let deadline = time.now + Self.recoveryTimeout + commits
        while !condition() {
            try throwIfRunFailed()
            guard time.now < deadline else {
                let cause = client.lastRequestError.map { " The last request error was: \($0)" }
                throw makeSimulationFailure(problem + (cause ?? ""))
            }
            time.advance(.milliseconds(300))
            // Start any instance that was still shutting down when its scheduled restart was due.
            for instance in instances where instance.failure == nil { instance.start() }
        }
    }

    private func throwIfRunFailed() throws {
        for instance in instances {
            if let error = instance.failure {
                throw makeSimulationFailure("The \(instance.name) stopped: \(error)", error)
            }
        }
        if let error = client.failure {
            throw makeSimulationFailure("The input could not be produced: \(error)")
        }
        // The cluster's invariant checker is skipped, because its retention checks apply only to its own workloads.
        for node in cluster.nodes {
            if let reason = node.failure {
                throw makeSimulationFailure("Broker \(node.id.rawValue) stopped: \(reason)")
            }
        }
        if time.isHalted {
            throw makeSimulationFailure(
                "Virtual time stopped advancing, which indicates a busy loop.")
        }
    }

    private func makeSimulationFailure(_ reason: String, _ error: (any Error)? = nil)
        -> SimulationFailure
    {
        SimulationFailure(seed: cluster.seed, reason: reason, underlyingError: error, log: log)
    }

    private func appendToTrace(_ line: String) {
        if log.count < Self.logLinesMax {
            log.append("\((time.now - startTime).inMilliseconds) ms: \(line)")
        }
    }

    private func randomDelay(upTo limit: Duration) -> Duration {
        .milliseconds(cluster.randomInt(1...max(Int(limit.inMilliseconds), 1)))
    }
}

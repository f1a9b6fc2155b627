import Bytes
import ClientRuntime
import ConnectCore
import HTTP
import Model
import Ports
import SimulatedIO
import Telemetry

@testable import Simulation

/// A Connect cluster in the simulator. Its workers run the production herder.
final class SimulatedConnectCluster: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    let kafka: SimulatedCluster
    var workers: [SimulatedWorker] = []
    var sessionTimeout = Duration.seconds(10)
    /// The newest task generation of each connector for which a task has started to write.
    var writingGenerations: [String: Int64] = [:]
    var commitCount = 0
    var violations: [String] = []

    init(seed: UInt64) {
        let settings = [
            "transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1",
            "group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
        ]
        kafka = SimulatedCluster(seed: seed, settings: settings)
        kafka.start()
    }

    deinit { kafka.end() }

    func addWorker(offering groupProtocol: GroupProtocol = .sessioned) {
        workers.append(SimulatedWorker(in: self, offering: groupProtocol))
    }

    /// Changes the configuration through the leader, and returns whether that succeeded.
    func change(_ records: [ConfigRecord]) -> Bool {
        guard
            let leader = workers.first(where: {
                $0.herder.membership?.isLeader == true && !$0.isIsolated
            })
        else {
            return false
        }
        leader.lastChange = nil
        leader.host.run {
            leader.herder.changeConfig({ _ in records }) { leader.lastChange = $0 == nil }
        }
        _ = kafka.time.advance(atMost: .seconds(5)) { leader.lastChange != nil }
        return leader.lastChange == true
    }

    /// True if every connector and task runs on exactly one worker with its latest settings, the workers' loads are
    /// balanced, and the status topic reflects this assignment.
    var hasConverged: Bool {
        let config = workers[0].herder.config
        let runs = workers.flatMap { worker in worker.runs.values.map { (worker: worker, run: $0) }
        }
        let loads = workers.map { $0.runs.keys.count { $0.job.isTask } }
        let hasAllTasks = config.connectors.values.allSatisfy {
            $0.tasks == SimulatedWorker.tasks(for: $0.settings) && $0.appliedSettings == $0.settings
        }
        guard
            workers.allSatisfy({
                $0.herder.membership?.isStable == true && $0.herder.config.offset == config.offset
            }),
            hasAllTasks, runs.map(\.run.spec.job).sorted() == config.jobs,
            loads.max()! - loads.min()! <= 1
        else { return false }
        return runs.allSatisfy { worker, run in
            let status = workers[0].herder.statuses.jobs[run.spec.job]
            return run.spec.connectorSettings == config.connectors[run.spec.job.connector]?.settings
                && status?.state == .running && status?.workerID == worker.host.host
                && run.isWorking
        }
    }
}

/// A worker whose tasks write transactions as an exactly-once source does.
final class SimulatedWorker: ConnectorAndTaskRunner, HTTPTransport, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    struct Run {
        let spec: ConnectorOrTaskSpec
        var producer: LoopProducer?
        var isWorking = false
    }

    let host: SimulatedClientHost
    private(set) var herder: Herder!
    private(set) var runs: [RunID: Run] = [:]
    var isIsolated = false
    var lastChange: Bool?
    var hasStopped = false
    private unowned let cluster: SimulatedConnectCluster
    private var settings: HerderConfiguration.Cluster
    private var loop: any EventLoop { host.runtime.loop }

    init(in cluster: SimulatedConnectCluster, offering groupProtocol: GroupProtocol) {
        (self.cluster, host) = (cluster, cluster.kafka.makeClient())
        var membership = WorkerMembership.Configuration(url: "http://\(host.host)/")
        (membership.sessionTimeout, membership.heartbeatInterval) = (
            cluster.sessionTimeout, cluster.sessionTimeout * 3 / 10
        )
        membership.groupProtocol = groupProtocol
        settings = HerderConfiguration.Cluster(
            groupID: "workers", client: host.configuration, membership: membership,
            configTopic: InternalTopic("configs", partitionCount: 1, replicationFactor: 3),
            statusTopic: InternalTopic("statuses", partitionCount: 2, replicationFactor: 3))
        (settings.hasTransactionalLeader, settings.sessionKeyLifetime) = (true, .seconds(20))
        let log = Logging(level: .off, clock: { .none }, sink: { _ in }).log("herder")
        herder = Herder(
            HerderConfiguration(workerID: host.host, cluster: settings), runner: self,
            runtime: host.runtime, http: self, log: log)
        host.run { [self] in
            // A real worker would exit, and its supervisor would start it again.
            herder.start { [self] error in
                guard error != nil else { return }
                cluster.workers.removeAll { $0 === self }
                host.losePower()
            }
        }
    }

    static func tasks(for settings: JobSettings) -> [JobSettings] {
        (0..<Int(settings["tasks.max"]!)!).map { ["number": "\($0)"] }
    }

    // MARK: ConnectorAndTaskRunner

    func start(_ run: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool) {
        runs[run] = Run(spec: spec, isWorking: !spec.job.isTask)
        guard spec.job.isTask else {
            herder.runChangedState(run, isPaused: false)
            return herder.runGeneratedTasks(run, Self.tasks(for: spec.connectorSettings))
        }
        herder.prepareExactlyOnceTask(spec) { [self] error in
            guard mayContinue(run, after: error) else { return }
            var configuration = ProducerConfiguration()
            configuration.transactionalID = settings.transactionalID(of: spec.job)
            let producer = LoopProducer(
                host.configuration, producer: configuration, runtime: host.runtime)
            runs[run]?.producer = producer
            producer.perform(.initialize) { [self] error in
                guard mayContinue(run, after: error) else { return }
                herder.checkTaskIsCurrent(spec) { [self] error in
                    guard mayContinue(run, after: error) else { return }
                    herder.runChangedState(run, isPaused: false)
                    cluster.writingGenerations.merge(
                        [spec.job.connector: spec.version], uniquingKeysWith: max)
                    writeTransaction(run)
                }
            }
        }
    }

    private func writeTransaction(_ run: RunID) {
        guard let spec = runs[run]?.spec, let producer = runs[run]?.producer else { return }
        let isSuperseded = cluster.writingGenerations[spec.job.connector, default: 0] > spec.version
        do {
            try producer.beginTransaction()
            _ = try producer.tryAppend(ProducerRecord(topic: "data", value: .empty), token: 0)
        } catch {
            _ = mayContinue(run, after: error)
            return
        }
        producer.perform(.commit) { [self] error in
            guard mayContinue(run, after: error) else { return }
            if isSuperseded {
                cluster.violations.append("\(spec.job) committed after its successor had started")
            }
            cluster.commitCount += 1
            runs[run]?.isWorking = true
            if run.followsFailure { herder.runMadeProgress(run) }
            loop.scheduleTimer(at: loop.now + .milliseconds(700)) { self.writeTransaction(run) }
        }
    }

    /// Fails the connector or task if there is an error. Returns true if the connector or task is still running.
    private func mayContinue(_ run: RunID, after error: (any Error)?) -> Bool {
        if let error { endRun(run, ConnectorOrTaskFailure(trace: "\(error)", isRestartable: true)) }
        return runs[run] != nil
    }

    private func endRun(_ run: RunID, _ failure: ConnectorOrTaskFailure?) {
        guard let ended = runs.removeValue(forKey: run) else { return }
        herder.runEnded(run, failure)
        // At random, half of the stopped tasks leave a zombie producer behind, which only fencing can stop.
        guard failure == nil, ended.isWorking, let producer = ended.producer,
            cluster.kafka.randomInt(0...1) == 0
        else {
            return ended.producer?.close() ?? ()
        }
        loop.scheduleTimer(at: loop.now + .seconds(3)) { [self] in
            let isSuperseded =
                cluster.writingGenerations[run.job.connector, default: 0] > ended.spec.version
            guard isSuperseded, (try? producer.beginTransaction()) != nil,
                (try? producer.tryAppend(ProducerRecord(topic: "data", value: .empty), token: 0))
                    != nil
            else { return producer.close() }
            producer.perform(.commit) { [self] error in
                if error == nil { cluster.violations.append("a zombie of \(run.job) committed") }
                producer.close()
            }
        }
    }

    func stop(_ run: RunID) {
        loop.scheduleTimer(at: loop.now + .milliseconds(cluster.kafka.randomInt(1...300))) {
            self.endRun(run, nil)
        }
    }

    func setPaused(_ run: RunID, _ isPaused: Bool) {
        herder.runChangedState(run, isPaused: isPaused)
    }

    func pluginVersion(_ settings: JobSettings) -> String? { nil }

    // MARK: HTTPTransport

    func send(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        var isPending = true
        let finish = LoopBound(
            { if exchange(&isPending, with: false) { completion($0) } }, on: loop)
        loop.scheduleTimer(at: loop.now + .seconds(3)) {
            finish.take()(.failure(HTTPClientError(.timedOut, "timeout")))
        }
        guard
            let target = cluster.workers.first(where: {
                request.url.hasPrefix($0.settings.membership.url)
            }),
            !target.isIsolated, !isIsolated,
            let received = HTTPRequest(
                method: request.method,
                target: String(request.url.dropFirst(target.settings.membership.url.count - 1)),
                headers: request.headers, body: request.body ?? .empty)
        else { return }
        target.host.run {
            target.herder.handleInternal(received) { response in
                finish.post { $0(.success(HTTPClientResponse(status: response.status))) }
            }
        }
    }
}

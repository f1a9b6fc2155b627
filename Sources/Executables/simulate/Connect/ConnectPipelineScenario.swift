internal import Bytes
internal import ClientRuntime
internal import ConnectCore
internal import Model
internal import Ports
internal import SimulatedIO
internal import Simulation
internal import Telemetry

/// The check of Connect's delivery guarantees, which `simulate --connect` runs. A source copies growing tables into a
/// topic, and a sink copies the topic into a store, while tasks, workers and brokers fail.
///
/// Even seeds use an at-least-once source. Odd seeds use an exactly-once source, with each transaction boundary in
/// turn.
package final class ConnectPipelineScenario: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let tableCount = 3
    static let rowsTopic = InternalTopic("rows", partitionCount: 3, replicationFactor: 3)
    static let deadLetterTopic = InternalTopic(
        "dead-letters", partitionCount: 1, replicationFactor: 3)
    private static let rounds = 10

    package var violation: String? { checker.violation }
    package private(set) var log: [String] = []
    let cluster: SimulatedCluster
    let checker: DeliveryChecker
    /// The source's transaction boundary, or nil for an at-least-once source.
    let boundary: TransactionBoundary?
    private(set) var workers: [SimulatedConnectWorker] = []
    /// The current number of rows in each table.
    private(set) var rowCount = 0
    private var injectsTaskErrors = true
    private var readyTopicCount = 0

    /// Runs a seed.
    package init(seed: UInt64) {
        boundary = seed % 2 == 0 ? nil : TransactionBoundary.allCases[Int(seed / 2 % 3)]
        checker = DeliveryChecker(isExactlyOnce: boundary != nil)
        cluster = SimulatedCluster(
            seed: seed,
            settings: [
                "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
                "min.insync.replicas=2",
                "group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            ])
        defer {
            cluster.end()
            workers = []
        }
        guard start() else {
            checker.fail("rowsArrive", "the cluster did not start")
            return
        }
        for _ in 0..<Self.rounds where violation == nil {
            injectFault()
            for _ in 0..<cluster.randomInt(5...40) {
                rowCount += cluster.randomInt(0...2)
                cluster.time.advance(.milliseconds(100))
            }
        }
        checkFinalState()
    }

    func record(_ event: String) {
        log.append("\((cluster.time.now - Instant.zero).inMilliseconds) \(event)")
    }

    /// Returns true with a probability of one in `odds`, until the faults have ended.
    func injectsError(oneIn odds: Int) -> Bool {
        injectsTaskErrors && cluster.randomInt(1...odds) == 1
    }

    private func start() -> Bool {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(30)) else { return false }
        // This host has no faults. It creates the topics, and reads the rows with `read_committed`.
        let host = cluster.makeClient()
        host.runtime.loop.post { [self] in
            for topic in [Self.rowsTopic, Self.deadLetterTopic] {
                let reader = CompactedTopic(
                    topic, client: host.configuration, runtime: host.runtime, log: .discarding)
                reader.start(
                    receive: { [checker] entry, _ in
                        if topic == Self.rowsTopic {
                            checker.consumerReceived(SourceRow(key: entry.key.utf8 ?? ""))
                        }
                    },
                    then: { [self] error in if error == nil { readyTopicCount += 1 } })
                // The timer keeps the reader alive until the host's loop ends.
                host.runtime.loop.scheduleTimer(at: .distantFuture) { reader.close() }
            }
        }
        guard cluster.time.advance(atMost: .seconds(30), until: { readyTopicCount == 2 }) else {
            return false
        }
        workers = (0..<3).map { _ in SimulatedConnectWorker(in: self) }
        return changeConfig(
            ["source", "sink"].map { .connector($0, ["tasks.max": "2"]) }, within: .seconds(30))
    }

    /// Sends a change to the leader until it succeeds or `limit` has passed.
    @discardableResult
    private func changeConfig(_ records: [ConfigRecord], within limit: Duration = .seconds(1))
        -> Bool
    {
        let deadline = cluster.time.now + limit
        while cluster.time.now < deadline, !cluster.time.isHalted {
            let leader = workers.first { $0.isLeader }
            leader?.changeConfig(records)
            if cluster.time.advance(
                atMost: .milliseconds(500), until: { leader?.hasChangedConfig == true })
            {
                return true
            }
        }
        return false
    }

    private func injectFault() {
        let index = cluster.randomInt(0...workers.count - 1)
        let (worker, connector) = (
            workers[index], cluster.randomInt(0...1) == 0 ? "source" : "sink"
        )
        switch cluster.randomInt(0...8) {
        case 0, 1:
            record("\(worker.host) is killed and replaced")
            worker.process.end()
            workers[index] = SimulatedConnectWorker(in: self)
        case 2:
            record("\(worker.host) shuts down and is replaced")
            worker.shutDown()
            workers[index] = SimulatedConnectWorker(in: self)
        case 3:
            record("\(worker.host) is suspended")
            worker.process.pause()
            cluster.time.schedule(after: .milliseconds(cluster.randomInt(500...8_000))) {
                worker.process.resume()
            }
        case 4:
            record("\(worker.host) is cut off from the brokers")
            for node in cluster.nodes { cluster.network.cut(from: worker.host, to: node.host) }
        case 5, 6:
            heal()
            let node =
                (cluster.randomInt(0...1) == 0 ? cluster.controller : nil)
                ?? cluster[cluster.randomInt(1...3)]
            record("broker \(node.host) is killed")
            node.kill()
        case 7:
            record("the \(connector) is reconfigured")
            changeConfig([.connector(connector, ["tasks.max": "\(cluster.randomInt(1...3))"])])
        default:
            record("the \(connector) is paused and resumed")
            changeConfig([.targetState(connector, .paused)])
            cluster.time.advance(.seconds(1))
            changeConfig([.targetState(connector, .started)])
        }
    }

    private func heal() {
        cluster.heal()
        for node in cluster.nodes where !node.isRunning { node.start() }
        for index in workers.indices where !workers[index].process.isAlive {
            workers[index] = SimulatedConnectWorker(in: self)
        }
    }

    private func checkFinalState() {
        record("the faults end")
        injectsTaskErrors = false
        heal()
        changeConfig(["source", "sink"].map { .targetState($0, .started) }, within: .seconds(60))
        // Every task reads these last rows after all earlier rows, so a late duplicate arrives before the check ends.
        rowCount += 2
        let rows = (0..<Self.tableCount).flatMap { SourceRow.written(in: $0, below: rowCount) }
        for _ in 0..<120 where violation == nil && checker.firstMissing(of: rows) != nil {
            heal()
            cluster.time.advance(.seconds(1))
        }
        if let missing = checker.firstMissing(of: rows) { checker.fail("rowsArrive", missing) }
    }
}

extension Log {
    static var discarding: Log {
        Logging(level: .off, clock: { .none }, sink: { _ in }).log("connect")
    }
}

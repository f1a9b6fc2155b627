internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import Telemetry

/// The queue of config changes, which this worker performs if it is the leader and rejects otherwise.
struct LeaderOperationQueue {
    struct Operation {
        let deadline: Instant
        let decide: Herder.ConfigChange
        let then: Herder.Completion
    }

    static let operationsMax = 1_000
    /// How long an operation waits for earlier operations and for a rebalance.
    static let queueTimeout = Duration.seconds(60)

    var operations: [Operation] = []
    var isOperationRunning = false
    var nextKeyCheck = Instant.zero
    /// For each connector, the completion handlers that are waiting for its earlier tasks to be fenced.
    var fencings: [String: [Herder.Completion]] = [:]
}

extension Herder {
    /// A function that receives the current configuration and returns the records to append to the config topic.
    public typealias ConfigChange = (ClusterConfigState) throws(RequestError) -> [ConfigRecord]

    /// Changes the configuration. Changes run one at a time: each change reads the config topic to its end, calls
    /// `decide`, writes the records and reads them back. A follower fails with an error that contains the leader's URL.
    public func changeConfig(_ decide: @escaping ConfigChange, then: @escaping Completion) {
        guard leader.operations.count < LeaderOperationQueue.operationsMax else {
            return then(RequestError(503, "The worker has too many pending requests. Retry later."))
        }
        leader.operations.append(
            .init(deadline: now + LeaderOperationQueue.queueTimeout, decide: decide, then: then))
        scheduleAdvance()
    }

    /// Calls `then` once `config` contains all earlier changes.
    public func refreshConfig(then: @escaping Completion) {
        configLog.readToEnd { then($0.map { .failed("read the config topic", $0) }) }
    }

    func advanceLeaderOperations() {
        while let first = leader.operations.first, now >= first.deadline {
            let message =
                "Cannot complete the request, because the worker is rebalancing or has no group. Retry later."
            leader.operations.removeFirst().then(RequestError(409, message))
        }
        guard isReady, membership?.isStable != false, !leader.isOperationRunning else { return }
        if let membership, !membership.isLeader {
            let error = RequestError(
                409, "This worker is not the leader.", forwardURL: membership.assignment?.leaderURL)
            for operation in exchange(&leader.operations, with: []) { operation.then(error) }
            return
        }
        renewSessionKeyIfDue()
        guard !leader.operations.isEmpty else { return }
        let operation = leader.operations.removeFirst()
        leader.isOperationRunning = true
        performConfigChange(operation.decide) { [self] error in
            leader.isOperationRunning = false
            scheduleAdvance()
            operation.then(error)
        }
    }

    /// Performs one config change. If the leader uses transactions, the write fails when another worker has claimed
    /// write access since this worker read the config topic.
    private func performConfigChange(_ decide: @escaping ConfigChange, then: @escaping Completion) {
        configLog.claimWriteAccess { [self] error in
            if let error { return then(.failed("fence earlier leaders", error)) }
            refreshConfig { [self] error in
                guard error == nil else { return then(error) }
                guard membership?.isLeader != false else {
                    return then(
                        RequestError(
                            409, "The leader changed during the request. Retry the request."))
                }
                let records: [ConfigRecord]
                do throws(RequestError) { records = try decide(config) } catch {
                    return then(error)
                }
                guard !records.isEmpty else { return then(nil) }
                configLog.write(records.map(\.entry)) { [self] error in
                    if let error { return then(.failed("write to the config topic", error)) }
                    refreshConfig(then: then)
                }
            }
        }
    }

    private func renewSessionKeyIfDue() {
        guard let cluster = configuration.cluster, now >= leader.nextKeyCheck else { return }
        let time = runtime.loop.wallTime
        func needsNewKey(_ config: ClusterConfigState) -> Bool {
            guard let key = config.sessionKey else { return true }
            return cluster.sessionKeyLifetime.map { time >= key.createdAt + $0 } ?? false
        }
        guard needsNewKey(config) else { return }
        leader.nextKeyCheck = now + .seconds(1)
        let secret = SharedBytes(
            (0..<32).map { _ in UInt8(truncatingIfNeeded: runtime.entropy.next()) })
        changeConfig({
            needsNewKey($0) ? [.sessionKey(SessionKey(secret: secret, createdAt: time))] : []
        }
        ) { [log] error in
            if let error { log.write(.warn, "sessionKeyNotWritten", peer: "", ["cause": error]) }
        }
    }

    func writeTasks(_ tasks: [JobSettings], of name: String, then: @escaping Completion) {
        let decide: ConfigChange = { config throws(RequestError) in
            guard let connector = config.connectors[name] else { throw .unknownConnector(name) }
            guard tasks.isEmpty || config.targetState(of: name) != .stopped else {
                throw RequestError(409, "Connector \(name) is stopped, so it cannot have tasks.")
            }
            // Write nothing if the configurations are unchanged, so that a repeated request does not restart the tasks.
            let isCurrent =
                tasks == connector.tasks && connector.appliedSettings == connector.settings
            return isCurrent ? [] : ConfigRecord.recordsReplacingTasks(of: name, tasks)
        }
        changeConfig(decide, then: then)
    }

    // MARK: Fencing

    /// Fences the producers of a connector's earlier tasks, and writes a fencing record (KIP-618). Only the leader can
    /// do this. Concurrent calls share one round of fencing, because a second round would fence the new tasks.
    public func fenceEarlierTasks(of name: String, then: @escaping Completion) {
        leader.fencings[name, default: []].append(then)
        guard leader.fencings[name]?.count == 1 else { return }
        let finish: Completion = { [self] error in
            for waiter in leader.fencings.removeValue(forKey: name) ?? [] { waiter(error) }
        }
        changeConfig({ _ in [] }) { [self] error in
            guard error == nil, let connector = config.connectors[name] else {
                return finish(error ?? .unknownConnector(name))
            }
            guard !connector.isFenced else { return finish(nil) }
            let record: ConfigChange = { config throws(RequestError) in
                guard config.connectors[name]?.taskGeneration == connector.taskGeneration else {
                    throw RequestError(
                        409, "The tasks of connector \(name) changed while they were being fenced.")
                }
                return [.fencing(name, taskCount: connector.tasks.count)]
            }
            fenceProducers(config.tasksToFence(of: name)[...]) { [self] error in
                if error == nil { changeConfig(record, then: finish) } else { finish(error) }
            }
        }
    }

    private func fenceProducers(_ tasks: ArraySlice<Job>, then: @escaping Completion) {
        guard let task = tasks.first, let cluster = configuration.cluster else { return then(nil) }
        var settings = ProducerConfiguration()
        settings.transactionalID = cluster.transactionalID(of: task)
        let producer = LoopProducer(cluster.client, producer: settings, runtime: runtime)
        producer.perform(.initialize) { [self] error in
            producer.close()
            if let error { return then(.failed("fence task \(task)", error)) }
            fenceProducers(tasks.dropFirst(), then: then)
        }
    }

    /// Calls `then` once the connector's earlier tasks are fenced, so that an exactly-once task may start its producer.
    public func prepareExactlyOnceTask(_ spec: ConnectorOrTaskSpec, then: @escaping Completion) {
        let name = spec.job.connector
        let check: Completion = { [self] error in
            if error == nil { checkTaskIsCurrent(spec, then: then) } else { then(error) }
        }
        guard config.connectors[name]?.isFenced != true else { return check(nil) }
        fenceEarlierTasks(of: name) { [self] error in
            guard let url = error?.forwardURL else { return check(error) }
            sendToLeader(at: url, "PUT", connector: name, "fence", body: .empty, then: check)
        }
    }

    /// Fails if the config topic has a newer configuration of the task. A task repeats this check after initializing
    /// its producer, because the leader may have fenced the old tasks before that producer existed.
    public func checkTaskIsCurrent(_ spec: ConnectorOrTaskSpec, then: @escaping Completion) {
        refreshConfig { [self] error in
            let connector = config.connectors[spec.job.connector]
            let isCurrent = connector?.taskGeneration == spec.version && connector?.isFenced == true
            then(
                error
                    ?? (isCurrent
                        ? nil : RequestError(409, "Task \(spec.job) has a newer configuration.")))
        }
    }
}

internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import SimulatedIO
internal import Simulation

/// The simulation that `simulate --backup` runs. The production backup copies a `BankApplication` while brokers, the
/// backup and the store fail. The production restore then restores every point, and `RestoreChecker` checks it.
package final class BackupScenario: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private static let faultCount = 12
    private static let timeout = Duration.seconds(120)
    private static let restoreDirectory = "/restored"

    /// The first violation, or nil if the seed passed.
    package private(set) var violation: String?
    package private(set) var log: [String] = []
    private let cluster: SimulatedCluster
    private let store: SimulatedObjectStore
    private let bank: BankApplication
    private let codec: ObjectCodec
    private let backupHost: SimulatedClientHost
    private var backups: [SimulatedProcess] = []
    /// The times of the restore points that a backup has reported.
    private var points: [Timestamp] = []
    /// The time at which the workload stopped.
    private var idleSince = Timestamp(.max)
    private var restoreDisk: SimulatedDisk
    /// The logs that the cluster lost when it returned to a snapshot, and the time of that loss.
    private var lostHistory: (logs: [TopicPartition: RestoredLog], end: Timestamp)?

    /// Runs a seed.
    package init(seed: UInt64) {
        cluster = SimulatedCluster(
            seed: seed,
            settings: [
                "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
                "log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=2097152",
                // Compaction stops at the checkpointed recovery point.
                "log.flush.offset.checkpoint.interval.ms=300",
            ])
        store = SimulatedObjectStore(time: cluster.time, seed: seed)
        restoreDisk = SimulatedDisk(time: cluster.time, seed: seed)
        bank = BankApplication(in: cluster)
        codec = ObjectCodec(key: seed % 2 == 0 ? SharedBytes(Array(1...32)) : nil)
        backupHost = cluster.makeClient()
        defer { cluster.end() }
        do {
            try runWorkload()
            try checkPoints()
        } catch {
            violation = violation ?? "\(error)"
        }
    }

    private func runWorkload() throws {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(30)) else {
            throw RestoreChecker.Violation("backupRecovers", "the brokers did not start")
        }
        try createTopic(BankApplication.ledger, partitions: BankApplication.partitionCount)
        try createTopic(BankApplication.audit, partitions: 1)
        let compaction = [
            "cleanup.policy": "compact", "segment.ms": "300", "min.cleanable.dirty.ratio": "0.01",
        ]
        try createTopic(BankApplication.lastTransfers, partitions: 1, configs: compaction)
        observeStoreAndDelayRequests()
        bank.start()
        startBackup()
        for number in 0..<Self.faultCount {
            if number == Self.faultCount / 2 { try addAccounts() }
            injectFault()
            cluster.time.advance(.milliseconds(cluster.randomInt(300...1_500)))
        }
        if cluster.seed % 3 == 0 { try returnToSnapshot() }
        heal()
        (bank.isStopped, idleSince) = (true, cluster.time.wallTime)
        cluster.time.advance(.seconds(8))
        let end = cluster.time.wallTime
        guard cluster.time.advance(atMost: Self.timeout, until: { points.last ?? .none > end })
        else {
            throw RestoreChecker.Violation(
                "backupRecovers", "no restore point after all faults were healed")
        }
        for backup in backups { backup.end() }
    }

    private func createTopic(_ name: Identifier, partitions: Int32, configs: [String: String] = [:])
        throws
    {
        // With two replicas, a slow disk delays the markers of some partitions but not of others.
        let topic = NewTopic(
            name: name, partitionCount: partitions, replicationFactor: 2,
            configs: configs.sorted(by: <).map { ConfigSetting($0, $1) })
        let host = cluster.makeClient()
        let _: Bool = try wait(on: host.runtime.loop) { then in
            let admin = LoopAdmin(host.configuration, runtime: host.runtime)
            admin.createTopic(topic) {
                admin.close()
                then($0.mapError { BackupError("backupRecovers: \($0)") })
            }
        }
    }

    private func addAccounts() throws {
        healAndWait()
        try createTopic(BankApplication.lateLedger, partitions: 2)
        bank.accounts += (0..<2).map { TopicPartition(BankApplication.lateLedger, $0) }
    }

    /// Starts an operation on a loop, and advances the time until it ends.
    private func wait<Value>(
        on loop: any EventLoop,
        _ operation: @escaping (@escaping BackupLocation.Completion<Value>) -> Void
    ) throws -> Value {
        var result: Result<Value, BackupError>?
        LoopBound({ operation { result = $0 } }, on: loop).post { $0() }
        _ = cluster.time.advance(atMost: Self.timeout) { result != nil }
        guard let result else {
            throw RestoreChecker.Violation("backupRecovers", "an operation did not end")
        }
        return try result.get()
    }

    // MARK: Backup and faults

    private func startBackup() {
        let (process, runtime) = cluster.startClientProcess(on: backupHost.host)
        backups.append(process)
        var configuration = BackupConfiguration()
        configuration.interval = .milliseconds(cluster.randomInt(100...300))
        configuration.objectBytes = cluster.randomInt(200...5_000)
        let location = BackupLocation(store.client(for: process), codec: codec, loop: runtime.loop)
        runtime.loop.post { [self, configuration] in
            BackupService(
                configuration, topics: TopicSelection { _ in true },
                client: backupHost.configuration,
                runtime: runtime, location: location, onEvent: receive
            ).run { [self] result in
                log.append("a backup ends: \(result)")
                if case .failure(let error) = result, error.kind != .fenced, store.outage == nil {
                    violation = violation ?? "backupRecovers: \(error)"
                }
                process.end()
                if !backups.contains(where: \.isAlive) { startBackup() }
            }
        }
    }

    private func receive(_ event: BackupEvent) {
        switch event {
        case .restorePoint(let time, _, _):
            // All restore points of an idle cluster have the same content, so only the first and the last are checked.
            if points.count > 1, points[points.count - 2] > idleSince { points.removeLast() }
            points.append(time)
            log.append("point \(time.rawValue)")
        case .retrying(let error): log.append("retry: \(error)")
        case .notice(let notice): log.append("\(notice)")
        case .stored, .chainStarted, .chainDeleted: break
        }
    }

    private func observeStoreAndDelayRequests() {
        var written: Set<String> = []
        store.onChange = { [unowned self] key, _ in
            if !written.insert(key).inserted {
                violation = violation ?? "objectsAreImmutable: \(key) changed"
            }
        }
        // A delayed request spreads a sweep over time, so that whole transactions can run during the sweep.
        cluster.network.onRequestSent = { [unowned self] _, connection in
            guard (connection.loop as? SimulatedLoop)?.process.host == backupHost.host,
                cluster.randomInt(0...11) == 0
            else { return }
            connection.delay(until: cluster.time.now + .milliseconds(cluster.randomInt(1...80)))
        }
    }

    private func injectFault() {
        let node = cluster[cluster.randomInt(1...3)]
        let fault = cluster.randomInt(0...9)
        log.append("fault \(fault) with node \(node.id.rawValue)")
        switch fault {
        case 0:
            heal()
            node.kill()
            cluster.time.advance(.milliseconds(cluster.randomInt(0...2_000)))
            node.start()
        case 1:
            for backup in backups { backup.end() }
            // While the backup is stopped, compaction can remove records that have not been copied yet.
            cluster.time.advance(.milliseconds(cluster.randomInt(0...1_500)))
            startBackup()
        case 2: startBackup()
        case 3:
            (store.faults.failurePercent, store.faults.lostResponsePercent) = (10, 20)
            store.faults.lateWritePercent = 10
        case 4:
            heal()
            for other in cluster.nodes where other !== node {
                cluster.cut(from: node, to: other)
                cluster.cut(from: other, to: node)
            }
            cluster.time.advance(.milliseconds(cluster.randomInt(1_000...4_000)))
            cluster.heal()
        case 5, 6, 7: node.disk.extraSyncLatency = .milliseconds(cluster.randomInt(5...40))
        default: heal()
        }
    }

    /// Returns all nodes to volume snapshots, after the backup has copied records that the snapshots lack.
    private func returnToSnapshot() throws {
        healAndWait()
        // The nodes start from the same state twice, so both histories are likely to use the same leader epochs.
        for node in cluster.nodes { node.losePower() }
        let (snapshots, acknowledged) = (
            cluster.nodes.map { $0.disk.snapshot() }, bank.acknowledged
        )
        bank.kill()
        bank.start()
        healAndWait()
        let start = cluster.time.wallTime + .milliseconds(cluster.randomInt(500...1_500))
        _ = cluster.time.advance(atMost: Self.timeout) { points.last ?? .none > start }

        log.append("all nodes return to their snapshots")
        bank.kill()
        lostHistory = (try killNodesAndReadLogs(), cluster.time.wallTime)
        for (node, snapshot) in zip(cluster.nodes, snapshots) { node.restoreDisk(from: snapshot) }
        bank.acknowledged = acknowledged
        bank.start()
        // Unless the backup keeps running, the new logs grow beyond its copy before it sees them.
        let (isPaused, isKilled) = (cluster.randomInt(0...3) > 0, cluster.randomInt(0...1) == 0)
        if isPaused { for backup in backups { backup.pause() } }
        healAndWait()
        cluster.time.advance(.milliseconds(cluster.randomInt(2_000...6_000)))
        for backup in backups { isKilled ? backup.end() : backup.resume() }
        if isKilled { startBackup() }
    }

    private func healAndWait() {
        heal()
        _ = cluster.waitUntilAllServing(within: Self.timeout)
    }

    private func heal() {
        cluster.heal()
        store.faults = SimulatedObjectStore.Faults()
        for node in cluster.nodes {
            node.disk.extraSyncLatency = .zero
            if !node.isRunning { node.start() }
        }
    }

    // MARK: Restores

    private func checkPoints() throws {
        let finalLogs = try killNodesAndReadLogs()
        var transfers: Set<String> = []
        for time in points.sorted() {
            if cluster.randomInt(0...19) == 0 { restoreDisk = restoreDisk.wipe() }
            if cluster.randomInt(0...4) == 0 { try interruptRestore(to: time) }
            let (process, runtime) = cluster.startClientProcess(on: "restore")
            defer { process.end() }
            let plan: RestorePlan = try wait(on: runtime.loop) { [self] in
                restore(to: time, process, runtime, then: $0)
            }
            let fileSystem = SimulatedFileSystem(restoreDisk, process)
            var restored: [TopicPartition: RestoredLog] = [:]
            for name in plan.partitions.map(\.name) {
                restored[name] = try RestoredLog(
                    in: "\(Self.restoreDirectory)/\(name)", on: fileSystem)
            }
            log.append("checking point \(time.rawValue)")
            let history = lostHistory.flatMap { time <= $0.end ? $0.logs : nil } ?? finalLogs
            transfers = try RestoreChecker(history: history, restored: restored, plan: plan).check()
        }
        if let lost = bank.acknowledged.subtracting(transfers).min() {
            throw RestoreChecker.Violation("lastPointIsComplete", "the transfer \(lost) is missing")
        }
        log.append("\(points.count) points, \(transfers.count) transfers")
    }

    /// Reads the longest replica of each partition that is not compacted.
    private func killNodesAndReadLogs() throws -> [TopicPartition: RestoredLog] {
        var logs: [TopicPartition: RestoredLog] = [:]
        for node in cluster.nodes {
            let fileSystem = SimulatedFileSystem(
                node.disk, SimulatedProcess(host: "reader", time: cluster.time))
            for name in bank.accounts + [TopicPartition(BankApplication.audit, 0)] {
                let path = "\(node.directories[0])/\(name)"
                guard fileSystem.exists(path) else { continue }
                let log = try RestoredLog(in: path, on: fileSystem)
                if log.end >= logs[name]?.end ?? .zero { logs[name] = log }
            }
            node.kill()
        }
        return logs
    }

    /// Starts a restore, and simulates a power failure while it runs.
    private func interruptRestore(to time: Timestamp) throws {
        let (process, runtime) = cluster.startClientProcess(on: "restore")
        restoreDisk.losePower(afterOperations: cluster.randomInt(1...300)) { process.end() }
        runtime.loop.post { [self] in restore(to: time, process, runtime) { _ in process.end() } }
        _ = cluster.time.advance(atMost: Self.timeout) { !process.isAlive }
        restoreDisk.cancelPowerFailure()
    }

    private func restore(
        to time: Timestamp, _ process: SimulatedProcess, _ runtime: ClientRuntime,
        then: @escaping BackupLocation.Completion<RestorePlan>
    ) {
        restoreDisk.processStarts()
        let location = BackupLocation(store.client(for: process), codec: codec, loop: runtime.loop)
        let directories = RestoreDirectories(
            nodeID: BrokerID(1), logDirectories: [Self.restoreDirectory],
            metadataDirectory: Self.restoreDirectory,
            on: SimulatedFileSystem(restoreDisk, process))
        location.findPoint(at: time) { result in
            do throws(BackupError) {
                let source = try result.get()
                guard source.point.time == time else {
                    throw BackupError("pointsAreDurable: \(time) is missing")
                }
                let plan = try RestorePlan(source.point, brokers: [BrokerID(1)])
                let restore = try NodeRestore(plan, from: source, in: location, into: directories)
                restore.checkpointBytes = 20_000
                restore.run(onProgress: { _ in }, format: {}, then: { then($0.map { plan }) })
            } catch {
                then(.failure(error))
            }
        }
    }
}

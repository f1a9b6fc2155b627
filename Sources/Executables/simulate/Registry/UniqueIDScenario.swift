internal import Bytes
internal import HTTP
internal import Model
internal import RegistryCore
internal import SimulatedIO
internal import Simulation
internal import Telemetry
internal import TextFormats
internal import Wire

/// The check that the schema registry never assigns an ID twice, which `simulate --registry` runs. Clients register
/// distinct schemas through three instances while instances and brokers fail, and while the topic is compacted.
package final class UniqueIDScenario: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private static let rounds = 8

    /// The first violation, or nil if the seed passed.
    package private(set) var violation: String?
    package private(set) var log: [String] = []
    private let cluster: SimulatedCluster
    private var instances: [SimulatedRegistry] = []
    /// The number of the schema that each ID was acknowledged for. Schema n is the only version of subject `s<n>`.
    private var schemasByID: [Int64: Int] = [:]
    /// The schemas whose deletion was requested.
    private var deleted: Set<Int> = []
    private var schemaCount = 0
    /// The responses to `call`, by target.
    private var responses: [String: JSONValue] = [:]
    /// Whether the next Produce request of an instance is delayed, and its sender paused.
    private var freezesNextWriter = false

    /// Runs a seed.
    package init(seed: UInt64) {
        cluster = SimulatedCluster(
            seed: seed,
            settings: [
                "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
                "group.min.session.timeout.ms=1000", "log.cleaner.backoff.ms=300",
                "log.cleaner.dedupe.buffer.size=4194304",
                // Compaction stops at the checkpointed recovery point.
                "log.flush.offset.checkpoint.interval.ms=300",
            ])
        defer {
            cluster.end()
            instances = []
        }
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(30)) else {
            fail("registryRecovers", "the brokers did not start")
            return
        }
        startInstances()
        for _ in 0..<Self.rounds where violation == nil {
            injectFault()
            registerConcurrently(for: .milliseconds(cluster.randomInt(500...4_000)))
        }
        checkFinalState()
    }

    private func startInstances() {
        let logging = Logging(clock: { .none }, sink: { [weak self] in self?.receive(logLine: $0) })
        instances = (0..<3).map { _ in SimulatedRegistry(in: cluster, logging: logging) }
        for instance in instances {
            instance.peer = { [unowned self] url in instances.first { url.hasPrefix($0.url) } }
            instance.restart()
        }
        cluster.network.onRequestSent = { [unowned self] request, connection in
            guard freezesNextWriter, request.count >= 6,
                request.integer(at: 4) == ApiKey.produce.rawValue,
                let process = (connection.loop as? SimulatedLoop)?.process,
                instances.contains(where: { $0.process === process })
            else { return }
            freezesNextWriter = false
            freeze(process, connection)
        }
    }

    private func receive(logLine line: String) {
        log.append(line)
        if line.contains("schemaRecordSkipped") { fail("idsAreUnique", line) }
    }

    private func fail(_ invariant: String, _ details: String) {
        violation = violation ?? "\(invariant): \(details)"
    }

    // MARK: Faults

    private func injectFault() {
        let instance = anyInstance
        switch cluster.randomInt(0...7) {
        case 0, 1:
            log.append("the next writer freezes")
            freezesNextWriter = true
            registerConcurrently(for: SimulatedRegistry.sessionTimeout * 3)
        case 2:
            log.append("\(instance.host) restarts")
            instance.restart()
        case 3:
            log.append("\(instance.host) is cut off")
            for node in cluster.nodes { cluster.network.cut(from: instance.host, to: node.host) }
        case 4:
            heal()
            let node = cluster[cluster.randomInt(1...3)]
            log.append("broker \(node.host) is killed")
            node.kill()
        case 5:
            log.append("\(instance.host) is killed")
            instance.process?.end()
        case 6: deleteNewestSchemaAndCompact()
        default: heal()
        }
    }

    /// Pauses a writer that has just sent a batch. The batch arrives when another instance has been elected.
    private func freeze(_ process: SimulatedProcess, _ connection: SimulatedConnection) {
        let length = SimulatedRegistry.sessionTimeout * cluster.randomInt(2...4)
        connection.delay(until: cluster.time.now + length)
        cluster.time.schedule(after: .milliseconds(1)) { process.pause() }
        cluster.time.schedule(after: length + .milliseconds(100)) { process.resume() }
    }

    /// Removes the schema with the highest ID, waits until compaction has removed its records, and restarts all
    /// instances.
    private func deleteNewestSchemaAndCompact() {
        heal()
        cluster.time.advance(.seconds(3))
        guard let number = registerAndWait(through: anyInstance) else { return }
        log.append("s\(number) is deleted")
        deleted.insert(number)
        for query in ["", "?permanent=true"] {
            _ = call(anyInstance, "DELETE", "/subjects/s\(number)\(query)")
        }
        for _ in 0..<8 {
            _ = call(anyInstance, "PUT", "/config/filler", #"{"compatibility":"FULL"}"#)
            cluster.time.advance(.milliseconds(500))
        }
        for instance in instances { instance.restart() }
    }

    private func heal() {
        cluster.heal()
        freezesNextWriter = false
        for node in cluster.nodes where !node.isRunning { node.start() }
        for instance in instances where instance.process?.isAlive != true { instance.restart() }
    }

    // MARK: Workload

    private var anyInstance: SimulatedRegistry {
        instances[cluster.randomInt(0...instances.count - 1)]
    }

    private static func schema(_ number: Int) -> String {
        #"{"type":"fixed","name":"S\#(number)","size":1}"#
    }

    private func registerConcurrently(for length: Duration) {
        let end = cluster.time.now + length
        while cluster.time.now < end {
            register(through: anyInstance)
            cluster.time.advance(.milliseconds(cluster.randomInt(0...400)))
        }
    }

    /// Registers a new schema without waiting for the response, and returns its number.
    @discardableResult
    private func register(through instance: SimulatedRegistry) -> Int {
        schemaCount += 1
        let (number, body) = (
            schemaCount, JSONValue(fields: ["schema": .string(Self.schema(schemaCount))])
        )
        send(instance, "POST", "/subjects/s\(number)/versions", body.text()) {
            [weak self] response in
            guard let self, let id = response?["id"]?.number?.int64 else { return }
            log.append("s\(number) has ID \(id)")
            if let other = schemasByID.updateValue(number, forKey: id) {
                fail("idsAreUnique", "s\(other) and s\(number) both have ID \(id)")
            }
        }
        return number
    }

    /// Returns the number of a new schema, or nil if its registration was not acknowledged.
    private func registerAndWait(through instance: SimulatedRegistry) -> Int? {
        let number = register(through: instance)
        return cluster.time.advance(atMost: .seconds(31)) { schemasByID.values.contains(number) }
            ? number : nil
    }

    private func send(
        _ instance: SimulatedRegistry, _ method: String, _ target: String, _ body: String,
        then: @escaping @Sendable (JSONValue?) -> Void
    ) {
        guard
            let request = HTTPRequest(method: method, target: target, body: SharedBytes(utf8: body))
        else {
            preconditionFailure("the scenario's targets must be valid")
        }
        instance.handle(request) { then($0.bytes.flatMap(JSONValue.init(bytes:))) }
    }

    private func call(
        _ instance: SimulatedRegistry, _ method: String, _ target: String, _ body: String = ""
    ) -> JSONValue? {
        responses[target] = nil
        send(instance, method, target, body) { [weak self] in self?.responses[target] = $0 }
        _ = cluster.time.advance(atMost: .seconds(31)) { responses[target] != nil }
        return responses[target]
    }

    private func checkFinalState() {
        heal()
        cluster.time.advance(.seconds(10))
        for instance in instances where registerAndWait(through: instance) == nil {
            fail("registryRecovers", "\(instance.host) did not accept a registration")
        }
        instances[0].restart()
        let stored = call(instances[0], "GET", "/schemas")?.array ?? []
        for (id, number) in schemasByID.sorted(by: <) where !deleted.contains(number) {
            let entry = stored.first { $0["subject"]?.string == "s\(number)" }
            if entry?["id"]?.number?.int64 != id || entry?["schema"]?.string != Self.schema(number)
            {
                fail(
                    "acknowledgedSchemasSurvive",
                    "s\(number) had ID \(id), and is now \(entry?.text() ?? "missing")")
            }
        }
    }
}

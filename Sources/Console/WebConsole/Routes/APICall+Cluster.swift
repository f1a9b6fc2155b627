internal import ClientRuntime
internal import Diagnostics
internal import HTTP
internal import Health
internal import Model
internal import Platform
internal import Telemetry
internal import TextFormats
internal import Wire
internal import WireMessages

extension APICall {
    private static let catchUpMax = 200

    func describeCluster() async throws -> HTTPResponse {
        let (topology, observed) = try await view.observedTopology()
        // Limit the wait for DescribeQuorum, so that this route still responds while no controller is active.
        let quorum =
            topology.allowsOnCluster(.describe)
            ? await view.quorum.value(waitingAtMost: .milliseconds(300), staleMax: .seconds(2))
            : nil
        let (sample, history) = await view.sampler.latestUsageSample(waits: false)
        let (version, problems) = (topology.version, topology.problemCounts)
        let brokers = topology.brokers.map { broker in
            object([
                "id": broker.id, "host": broker.address?.host,
                "port": broker.address.map { Int($0.port) }, "rack": broker.rack,
                "state": observed.state(of: broker.id).rawValue,
                "problem": observed.problems[broker.id],
                "leaders": broker.leaderCount,
                "replicas": broker.replicaCount, "outOfSync": broker.outOfSyncCount,
                "size": sample?.sizes.ofBrokers[broker.id],
                "recordsPerSecond": sample?.brokerRates[broker.id],
            ])
        }
        let totals = object([
            "topics": topology.topics.count, "partitions": topology.partitionCount,
            "underReplicated": problems.underReplicated,
            "offline": problems.offline + observed.unusableLogCount,
        ])
        let head = object([
            "time": SystemClock.wall(), "version": version, "clusterId": topology.clusterID,
            "controllerId": quorum.flatMap { $0.leaderID == .none ? nil : $0.leaderID },
            "brokers": brokers, "quorum": quorum.map(Self.quorumJSON), "totals": totals,
            "quorumForbidden": !topology.allowsOnCluster(.describe),
            "metadata": Self.metadataStatusJSON(of: observed),
            "minInSync": await minInSyncReplicasJSON(of: topology),
            "history": Self.throughputChart(history) { $0.cluster },
        ])
        // The partitions make up most of the response, so `topicsJSON` writes them without building a JSON tree.
        let topics = try parameters.optionalText("since") == version ? "null" : topology.topicsJSON
        return HTTPResponse(jsonText: head.text().dropLast() + ",\"topics\":" + topics + "}")
    }

    /// Returns the age of the metadata and the unavailable brokers. Every page polls this route.
    func describeClusterHealth() async throws -> JSONValue {
        let (topology, observed) = try await view.observedTopology()
        let fenced = topology.brokers.filter { !$0.isUp }.map(\.id)
        return object([
            "metadata": Self.metadataStatusJSON(of: observed),
            "unavailableBrokers": observed.brokers(in: .unreachable, .unverified).union(fenced)
                .sorted(),
        ])
    }

    /// Returns the permissions from which the pages decide which sections and actions to offer.
    func describePermissions() async throws -> JSONValue {
        let topology = try await view.topology.value()
        return object([
            "cluster": topology.clusterPermissions.operationNames,
            "anyTopic": topology.topics.reduce(Permissions()) { $0.union($1.permissions) }
                .operationNames,
        ])
    }

    private static func metadataStatusJSON(of observed: MonitoredBrokers) -> JSONValue {
        object([
            "ageMs": observed.metadataAge?.inMilliseconds, "isStale": observed.isMetadataStale,
            "hasDiverged": observed.hasDivergedMetadata,
        ])
    }

    /// Returns the `min.insync.replicas` of the under-replicated topics, waiting at most 100 ms for the values.
    private func minInSyncReplicasJSON(of topology: Topology) async -> [JSONValue] {
        let topics = topology.topics.filter { $0.problemCounts.underReplicated > 0 }
        guard !topics.isEmpty,
            let known = await view.minInSync.value(
                waitingAtMost: .milliseconds(100), staleMax: .seconds(10))
        else { return [] }
        return topics.compactMap { topic in
            known[topic.name].map { object(["topic": topic.name, "replicas": $0]) }
        }
    }

    private static func quorumJSON(of quorum: QuorumDescription) -> JSONValue {
        func replicaJSON(_ replica: QuorumReplica) -> JSONValue {
            let lag = max(0, quorum.highWatermark.rawValue) - max(0, replica.logEndOffset.rawValue)
            return object([
                "id": replica.id, "logEndOffset": replica.logEndOffset, "lag": max(0, lag),
                "lastFetch": replica.lastFetch == .none ? nil : Optional(replica.lastFetch),
            ])
        }
        let observed = quorum.healthData
        return object([
            "leaderId": quorum.leaderID, "epoch": quorum.leaderEpoch.rawValue,
            "inactiveVoters": observed.absentVoters + observed.laggingVoters.map(\.id),
            "highWatermark": quorum.highWatermark, "voters": quorum.voters.map(replicaJSON),
            "observers": quorum.observers.map(replicaJSON),
        ])
    }

    /// Returns the data points of a throughput chart. The first sample is omitted, because that sample has no rate.
    static func throughputChart(
        _ history: UsageHistory, _ rate: (UsageHistory.Point) -> Throughput?
    ) -> JSONValue {
        let points = Array(history.points.dropFirst())
        return object([
            "times": points.map(\.time),
            "recordsPerSecond": points.map { rate($0)?.recordsPerSecond },
            "bytesPerSecond": points.map { point -> Double? in
                point.cluster?.bytesPerSecond == nil ? nil : rate(point)?.bytesPerSecond
            },
        ])
    }

    // MARK: Timeline

    func listTimelineEvents() async throws -> JSONValue {
        let limit = Int(try parameters.optionalInteger("limit", in: 1...1000) ?? 200)
        let (topic, group) = (
            try parameters.optionalName("topic"), try parameters.optionalName("group")
        )
        let topology = try await view.topology.value()
        let log: ClusterChangeLog
        if let node = settings.node {
            log = await node.recentChanges()
        } else {
            log = await view.changes.log
        }
        // The node's change log is not filtered by ACLs, so keep only the deleted topics that the user may describe.
        let describable = try await view.deletedTopics.describableDeletedTopics(in: log)
        var timeline = Timeline(limit: limit) { name in
            name == topic ?? name && (describable.contains(name) || topology[name] != nil)
        }
        if group == nil {
            timeline.add(
                log, showsBrokers: topic == nil,
                showsController: topic == nil && topology.allowsOnCluster(.describe))
        }
        if let sample = await view.sampler.latestUsageSample().sample {
            timeline.addRebalances(
                of: sample,
                groups: group.map { [$0] } ?? topic.map { Set(sample.readers[$0] ?? []) })
        }
        return object([
            "events": timeline.newestEvents.map(Self.eventJSON),
            "source": settings.node == nil ? "polling" : "metadata-log",
        ])
    }

    private static func eventJSON(of event: TimelineEvent) -> JSONValue {
        let partitions = event.partitions.map { partition, before, after in
            partition.jsonValue.adding([
                "leader": after.leader, "previousLeader": before.leader, "isr": after.isr,
                "previousIsr": before.isr,
            ])
        }
        return object([
            "id": event.id, "time": event.time, "severity": event.severity.rawValue,
            "kind": event.kind.rawValue, "summary": event.summary, "cause": event.cause,
            "broker": event.broker, "group": event.group, "partitionCount": event.partitionCount,
            "partitions": partitions,
        ])
    }

    // MARK: Health

    func runDoctorChecks() async throws -> JSONValue {
        let outcome = try await identity.doctor.value()
        let findings = try Self.findings(of: outcome)
        var examined = object([:])
        var (time, metadataAge) = (SystemClock.wall(), Duration?.none)
        if case .snapshot(let snapshot) = outcome {
            (time, metadataAge) = (snapshot.now, snapshot.metadataAge)
            examined = object([
                "brokers": snapshot.cluster.nodes.count, "topics": snapshot.topics.count,
                "partitions": snapshot.partitions.count,
            ])
        }
        return object([
            "time": time, "examined": examined, "metadataAgeMs": metadataAge?.inMilliseconds,
            "findings": findings.map(Self.findingJSON),
        ])
    }

    /// Returns the overall health and the problems that `martlet status` reports. The result also lists the partitions
    /// whose records are lost, missing, corrupt or set aside.
    ///
    /// The checks need the Describe permission on the cluster. Any other user gets the verdict `unverified` without
    /// problems, because the checks would only report their own denied requests.
    func describeStatus() async throws -> JSONValue {
        // A topology that cannot be loaded is a problem that the checks explain.
        let topology = await view.topology.value(waitingAtMost: .seconds(1), staleMax: .hours(1))
        let isDenied = topology?.allowsOnCluster(.describe) == false
        let findings = isDenied ? [] : try Self.findings(of: try await identity.health.value())
        let problems = findings.filter { $0.severity > .note }
        let losses = problems.filter {
            $0.isOf(.lostRecords, .missingRecords, .corruptRecords, .setAside)
        }
        let partitions = losses.flatMap { loss in
            loss.partitions.map { $0.jsonValue.adding(["check": loss.check]) }
        }
        return object([
            "health": (isDenied ? HealthVerdict.unverified : HealthVerdict(findings)).rawValue,
            "problems": problems.map(Self.findingJSON),
            "recordLosses": partitions,
            "hasUnlistedRecordLosses": losses.contains { $0.broker != nil },
        ])
    }

    private static func findings(of outcome: ClusterProbe.Outcome) throws(ClientError)
        -> [HealthFinding]
    {
        switch outcome {
        case .rejected(let error): throw error
        case .unreachable(let failures): [failures.noResponseFinding]
        case .snapshot(let snapshot): HealthReport(snapshot.healthData).findings
        }
    }

    func explainRequestedSubject() async throws -> JSONValue {
        guard
            let subject = Explanation.Subject(
                kind: try parameters.text("kind"), name: try parameters.text("name"))
        else {
            throw APIError(
                .invalidRequest,
                "The kind must be topic, partition or group, and a partition's name must be TOPIC-NUMBER."
            )
        }
        let explanation = try await withTemporaryAdmin(
            view.configuration, view.runtime, timeout: .seconds(5)
        ) {
            [view] admin throws(ClientError) in
            var client = view.configuration
            client.operationTimeout = ClusterProbe.defaultTimeout
            return try await Explainer(admin: admin, client: client, runtime: view.runtime)
                .explain(subject)
        }
        return object([
            "state": explanation.state.rawValue, "summary": explanation.summary,
            "findings": explanation.findings.map(Self.findingJSON),
            "observations": explanation.observations,
            "unavailableEvidence": explanation.unavailableEvidence,
        ])
    }

    static func findingJSON(of finding: HealthFinding) -> JSONValue {
        let remedies = finding.remedies.map(\.forConsole)
        return object([
            "severity": finding.severity.rawValue, "check": finding.check,
            "problem": finding.problem, "evidence": finding.evidence, "remedy": remedies.text,
            "remedies": remedies.map(\.json), "deadline": finding.deadline,
        ])
    }

    // MARK: Brokers

    func describeBroker() async throws -> JSONValue {
        let id = BrokerID(try parameters.nonNegativeInt32("id"))
        guard
            let known = try await view.topology.value().brokers.first(where: {
                $0.id == id.rawValue
            })
        else { throw APIError(.notFound, "The cluster has no broker \(id.rawValue).") }
        guard known.isUp else { throw APIError(.unavailable, "Broker \(id.rawValue) is down.") }
        let configs = try await describeConfigs(
            of: ConfigResource(.broker, Identifier(node: id)), at: .node(id))
        let directories = try await admin.describeLogDirectories(of: id).map { directory in
            object([
                "path": directory.path,
                "size": directory.replicas.reduce(Int64(0)) {
                    $0.addingSaturating(max(0, $1.size))
                },
                "totalBytes": directory.totalBytes, "usableBytes": directory.usableBytes,
                "error": directory.error == .none
                    ? nil : Optional("\(ClientError.rejected(directory.error, message: nil))"),
            ])
        }
        return object(["id": id, "configs": configs, "logDirs": directories])
    }

    /// Changes the dynamic configs of one broker, or the defaults of all brokers if the parameter `id` is `all`.
    func configureBroker() async throws {
        let isClusterDefault = try parameters.text("id") == "all"
        let name: Identifier =
            isClusterDefault
            ? "" : Identifier(node: BrokerID(try parameters.nonNegativeInt32("id")))
        try await admin.alterConfigs(
            of: ConfigResource(.broker, name), try configChanges(in: "settings"))
    }

    /// Reads config changes from a request parameter that holds a JSON object of config names and values. A null value
    /// deletes the config.
    func configChanges(in parameter: String) throws(APIError) -> [ConfigChange] {
        try parameters.objectMembers(parameter).map { name, value in
            value.map { .set(name, $0) } ?? .delete(name)
        }
    }

    /// Describes a resource's configuration with its documentation, which `Admin.describeConfigs` does not request.
    func describeConfigs(
        of resource: ConfigResource, at destination: RequestDestination = .any
    ) async throws(ClientError) -> [JSONValue] {
        let entry = DescribeConfigsRequest.DescribeConfigsResource(
            resourceType: resource.kind.rawValue, resourceName: resource.name,
            configurationKeys: nil)
        let request = DescribeConfigsRequest(resources: [entry], includeDocumentation: true)
        let versions = 3...DescribeConfigsRequest.validVersions.upperBound
        let results = try await view.reader.send(request, to: destination, versions: versions)
            .message.results
        for result in results { try result.errorCode.check(result.errorMessage) }
        return results.flatMap(\.configs).sorted { $0.name < $1.name }.map { config in
            let source = ConfigSource(rawValue: config.configSource) ?? .unknown
            return object([
                "name": config.name, "value": config.value, "source": source.name,
                "isDefault": resource.kind == .topic
                    ? source != .dynamicTopic : source == .defaultValue,
                "isSensitive": config.isSensitive, "isReadOnly": config.readOnly,
                "documentation": config.documentation,
            ])
        }
    }

    func listOutOfSyncReplicas() async throws -> JSONValue {
        let topology = try await view.topology.value()
        var replicas: [(partition: TopicPartition, broker: Int32)] = []
        for topic in topology.topics where topic.problemCounts.underReplicated > 0 {
            for (number, partition) in topic.partitions.enumerated() {
                replicas += partition.replicas.filter { !partition.isr.contains($0) }.map {
                    (TopicPartition(topic.name, Int32(number)), $0)
                }
            }
        }
        let listed = Array(replicas.prefix(Self.catchUpMax))
        let lags = await FollowerLag.load(listed, in: topology, using: view.reader)
        return object([
            "replicas": zip(listed, lags).map {
                $0.partition.jsonValue.adding(["broker": $0.broker, "lag": $1])
            },
            "total": replicas.count,
        ])
    }

    func electPreferredLeaders() async throws -> JSONValue {
        let results = try await admin.electLeaders(.preferred, of: nil)
        await view.invalidate()
        return object(["elected": results.count { $0.failure == nil }])
    }
}

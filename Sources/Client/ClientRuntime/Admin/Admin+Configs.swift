public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Returns each resource's configuration entries with their sources, sorted by name.
    ///
    /// - Parameter keys: The names of the entries to return, or nil for all settings. Martlet stores some of its
    ///   internal state in configs, and a broker returns such a config only if `keys` contains its name.
    public func describeConfigs(
        _ resources: [ConfigResource], keys: [String]? = nil
    ) async throws(ClientError) -> [(resource: ConfigResource, entries: [ConfigEntry])] {
        var described: [(resource: ConfigResource, entries: [ConfigEntry])] = []
        while described.count < resources.count {
            let rest = resources[described.count...].prefix(Self.resourcesPerRequest)
            let destination = destination(for: resources[described.count])
            let batch = Array(rest.prefix { self.destination(for: $0) == destination })
            let found = try await retrying("describing configs") {
                remaining throws(ClientError) -> Result<[[ConfigEntry]], ClientError> in
                try await capturingUnknownTopic { () async throws(ClientError) in
                    try await entries(of: batch, keys: keys, from: destination, within: remaining)
                }
            }
            described += zip(batch, try found.get()).map { (resource: $0, entries: $1) }
        }
        return described
    }

    /// The largest number of resources in one request. The response has about 4 kB for each topic.
    private static let resourcesPerRequest = 500

    /// Returns the value of one setting for many topics, in a single request. The result omits topics that do
    /// not exist and topics whose configuration the client is not authorized to describe.
    public func topicConfig(
        _ key: String, of topics: [Identifier]
    ) async throws(ClientError) -> [Identifier: String] {
        try await topicConfigs([key], of: topics).compactMapValues { $0[key] }
    }

    /// Returns the values of several settings for many topics, in a single request. The result omits a topic if the
    /// topic does not exist, or if the client is not authorized to describe its configuration. The result also omits
    /// settings that have no value.
    public func topicConfigs(
        _ keys: [String], of topics: [Identifier]
    ) async throws(ClientError) -> [Identifier: [String: String]] {
        guard !topics.isEmpty else { return [:] }
        var request = DescribeConfigsRequest()
        request.resources = topics.map { topic in
            DescribeConfigsRequest.DescribeConfigsResource(
                resourceType: ConfigResource.Kind.topic.rawValue, resourceName: topic,
                configurationKeys: keys)
        }
        var values: [Identifier: [String: String]] = [:]
        for result in try await send(request).message.results where result.errorCode == .none {
            values[result.resourceName] = result.configs.reduce(into: [:]) {
                $0[$1.name] = $1.value
            }
        }
        return values
    }

    /// Returns the sorted names of the config resources of this type (KIP-1142). All topics and brokers are listed.
    /// Groups and client metrics subscriptions are listed only if they have a dynamic config.
    public func listConfigResources(
        _ kind: ConfigResource.Kind
    ) async throws(ClientError) -> [Identifier] {
        try await retrying("listing config resources") {
            remaining throws(ClientError) -> [Identifier] in
            var request = ListConfigResourcesRequest()
            request.resourceTypes = [kind.rawValue]
            let response = try await send(request, versions: 1...1, within: remaining).message
            try response.errorCode.check(nil)
            return response.configResources.map(\.resourceName).sorted()
        }
    }

    /// Runs `attempt` and returns UNKNOWN_TOPIC_OR_PARTITION as a failure result instead of throwing it, so that
    /// `retrying` does not retry it.
    private func capturingUnknownTopic<R>(
        _ attempt: () async throws(ClientError) -> R
    ) async throws(ClientError) -> Result<R, ClientError> {
        do { return .success(try await attempt()) } catch {
            guard case .rejected(.unknownTopicOrPartition, _) = error else { throw error }
            return .failure(error)
        }
    }

    /// Returns the entries of each resource, in the order of `resources`. The response can have another order.
    private func entries(
        of resources: [ConfigResource], keys: [String]?, from destination: RequestDestination,
        within remaining: Duration
    ) async throws(ClientError) -> [[ConfigEntry]] {
        var request = DescribeConfigsRequest()
        request.resources = resources.map {
            DescribeConfigsRequest.DescribeConfigsResource(
                resourceType: $0.kind.rawValue, resourceName: $0.name, configurationKeys: keys)
        }
        request.includeSynonyms = true
        let response = try await send(request, to: destination, within: remaining).message
        let results = Dictionary(grouping: response.results, by: \.resourceName)
        return try resources.map { resource throws(ClientError) in
            try entries(
                in: results[resource.name]?.first { $0.resourceType == resource.kind.rawValue })
        }
    }

    private func entries(
        in result: DescribeConfigsResponse.DescribeConfigsResult?
    ) throws(ClientError) -> [ConfigEntry] {
        guard let result else {
            throw .rejected(.unknownServerError, message: "The response lacks a resource.")
        }
        try result.errorCode.check(result.errorMessage)
        return result.configs.map { config in
            ConfigEntry(
                name: config.name, value: config.value,
                source: ConfigSource(rawValue: config.configSource) ?? .unknown,
                isSensitive: config.isSensitive, isReadOnly: config.readOnly,
                synonyms: config.synonyms.map {
                    ConfigEntry.Synonym(
                        name: $0.name, value: $0.value,
                        source: ConfigSource(rawValue: $0.source) ?? .unknown)
                })
        }.sorted { $0.name < $1.name }
    }

    /// Returns the node to query for a resource's configuration. A broker's configuration must come from that broker.
    private func destination(for resource: ConfigResource) -> RequestDestination {
        switch resource.kind {
        case .broker, .brokerLogger:
            Int32(resource.name.text).map { .node(BrokerID($0)) } ?? .any
        case .topic, .clientMetrics, .group:
            .any
        }
    }

    /// Changes individual configuration values of a resource atomically (KIP-339).
    ///
    /// - Parameter forwarder: The broker that forwards the change to the controller. By default, any broker does.
    public func alterConfigs(
        of resource: ConfigResource, _ changes: [ConfigChange], validateOnly: Bool = false,
        through forwarder: BrokerID? = nil
    ) async throws(ClientError) {
        let entry = Self.entry(for: resource, changes)
        var request = IncrementalAlterConfigsRequest()
        request.resources = [entry]
        request.validateOnly = validateOnly
        if let forwarder { return try await alterConfigs(request, at: .node(forwarder)) }
        // A broker owns its log levels, and validates its own configs before it forwards them. Replication throttles go
        // to the controller, so that a reassignment can set them for a broker that is down.
        let throttles = [
            "leader.replication.throttled.rate", "follower.replication.throttled.rate",
            "replica.alter.log.dirs.io.max.bytes.per.second",
        ]
        let needsBrokerValidation =
            resource.kind == .broker && !resource.name.isEmpty
            && configuration.endpointType == .brokers
            && entry.configs.contains { !throttles.contains($0.name) }
        let isHandledByBroker = resource.kind == .brokerLogger || needsBrokerValidation
        let broker = destination(for: resource)
        do {
            try await alterConfigs(request, at: isHandledByBroker ? broker : .controller)
        } catch {
            // An Apache Kafka broker rejects the configs of any other broker, including its throttles.
            guard case .rejected(.invalidRequest, _) = error, case .node = broker,
                !isHandledByBroker, configuration.endpointType == .brokers
            else { throw error }
            try await alterConfigs(request, at: broker)
        }
    }

    /// Changes the configs of many topics with few requests, and makes one attempt for each topic.
    ///
    /// - Returns: The changes that the controller has not accepted. The caller passes each of them to `alterConfigs`,
    ///   which retries the change and throws its error.
    public func attemptConfigChanges(
        _ changes: [(topic: Identifier, changes: [ConfigChange])], validateOnly: Bool = false
    ) async throws(ClientError) -> [(topic: Identifier, changes: [ConfigChange])] {
        var accepted: Set<Identifier> = []
        for start in stride(from: 0, to: changes.count, by: Self.resourcesPerRequest) {
            var request = IncrementalAlterConfigsRequest()
            request.validateOnly = validateOnly
            request.resources = changes[start...].prefix(Self.resourcesPerRequest).map {
                Self.entry(for: ConfigResource(.topic, $0.topic), $0.changes)
            }
            let results = try await send(request, to: .controller).message.responses
            accepted.formUnion(results.filter { $0.errorCode == .none }.map(\.resourceName))
        }
        return changes.filter { !accepted.contains($0.topic) }
    }

    /// Changes the configs of many topics with few requests. Throws the error of the first topic that fails.
    public func alterTopicConfigs(
        _ changes: [(topic: Identifier, changes: [ConfigChange])], validateOnly: Bool = false
    ) async throws(ClientError) {
        for (topic, changes) in try await attemptConfigChanges(changes, validateOnly: validateOnly)
        {
            try await alterConfigs(
                of: ConfigResource(.topic, topic), changes, validateOnly: validateOnly)
        }
    }

    private static func entry(
        for resource: ConfigResource, _ changes: [ConfigChange]
    ) -> IncrementalAlterConfigsRequest.AlterConfigsResource {
        let configs = changes.map { change -> IncrementalAlterConfigsRequest.AlterableConfig in
            switch change {
            case .set(let name, let value): .init(name: name, configOperation: 0, value: value)
            case .delete(let name): .init(name: name, configOperation: 1, value: nil)
            case .append(let name, let value): .init(name: name, configOperation: 2, value: value)
            case .subtract(let name, let value): .init(name: name, configOperation: 3, value: value)
            }
        }
        return .init(
            resourceType: resource.kind.rawValue, resourceName: resource.name, configs: configs)
    }

    private func alterConfigs(
        _ request: IncrementalAlterConfigsRequest, at destination: RequestDestination
    ) async throws(ClientError) {
        let done = try await retrying("changing configs") {
            remaining throws(ClientError) -> Result<Void, ClientError> in
            try await capturingUnknownTopic { () async throws(ClientError) in
                let response = try await send(request, to: destination, within: remaining)
                    .message
                for result in response.responses { try result.errorCode.check(result.errorMessage) }
            }
        }
        try done.get()
    }
}

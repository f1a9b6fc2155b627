internal import ClientRuntime
internal import ClientSetup
internal import MartletClient
internal import StreamsCore
internal import StreamsRuntime

extension StreamsConfiguration {
    /// Creates a configuration from Kafka's property names, which must include `application.id` and
    /// `bootstrap.servers`. The comment of each option names its property.
    ///
    /// Other properties go to ``kafka``, without the prefixes `producer.`, `consumer.`, `main.consumer.` and `admin.`.
    /// The application logs a warning for each property that it ignores.
    ///
    /// - Throws: ``ApplicationError`` of the kind `invalidConfiguration`.
    public init(properties: [String: String]) throws(ApplicationError) {
        self.init(applicationID: "", bootstrapServers: [])
        var prefixed: [String: String] = [:]
        for (key, value) in properties.sorted(by: { $0.key < $1.key }) {
            let prefix = ["producer.", "consumer.", "main.consumer.", "admin."].first(
                where: key.hasPrefix)
            let property = ClientProperty(
                key: String(key.dropFirst(prefix?.count ?? 0)), value: value)
            do {
                if try readProcessingOption(property) || readRuntimeOption(property) { continue }
            } catch {
                throw ApplicationError(.invalidConfiguration, "\(error)")
            }
            if prefix == nil {
                kafka.properties[key] = value
            } else {
                prefixed[property.key] = value
            }
        }
        kafka.properties.merge(prefixed) { $1 }
    }

    private mutating func readProcessingOption(_ property: ClientProperty) throws -> Bool {
        switch property.key {
        case "application.id": processing.applicationID = property.value
        case "max.task.idle.ms":
            processing.maxTaskIdle = property.value == "-1" ? nil : try property.timeout()
        case "buffered.records.per.partition":
            processing.bufferedRecordsPerPartition = try property.number()
        case "quiet.input.timeout.ms": processing.quietInputTimeout = try property.timeout()
        case "errors.dead.letter.queue.topic.name": processing.deadLetterTopic = property.value
        case "deserialization.exception.handler", "default.deserialization.exception.handler":
            processing.deserializationErrorHandler = try property.choice([
                "LogAndFailExceptionHandler": .fail, "LogAndContinueExceptionHandler": .resume,
            ])
        case "processing.exception.handler":
            processing.processingErrorHandler = try property.choice([
                "LogAndFailProcessingExceptionHandler": .fail,
                "LogAndContinueProcessingExceptionHandler": .resume,
            ])
        case "production.exception.handler", "default.production.exception.handler":
            processing.productionErrorHandler = try property.choice([
                "DefaultProductionExceptionHandler": .fail
            ])
        case "default.timestamp.extractor":
            processing.timestampPolicy = try property.choice([
                "FailOnInvalidTimestamp": .failOnInvalid,
                "LogAndSkipOnInvalidTimestamp": .skipInvalid,
                "UsePartitionTimeOnInvalidTimestamp": .usePartitionTime,
                "WallclockTimestampExtractor": .wallClock,
            ])
        default: return false
        }
        return true
    }

    private mutating func readRuntimeOption(_ property: ClientProperty) throws -> Bool {
        func bytes() throws -> Int { try property.number(in: 0...1 << 50) }
        switch property.key {
        case "processing.guarantee":
            runtime.guarantee = try property.choice([
                "at_least_once": .atLeastOnce, "exactly_once_v2": .exactlyOnce,
            ])
        case "num.stream.threads":
            runtime.threadCount = try property.number(in: 1...RuntimeOptions.threadsMax)
        case "commit.interval.ms": runtime.commitInterval = try property.timeout()
        case "state.dir": runtime.stateDirectory = property.value
        case "state.cleanup.delay.ms": runtime.stateCleanupDelay = try property.timeout()
        case "allow.orphaned.state": runtime.allowsOrphanedState = try property.flag()
        case "replication.factor":
            runtime.replicationFactor =
                property.value == "-1" ? nil : Int16(try property.number(in: 1...32767))
        case "repartition.purge.interval.ms":
            runtime.repartitionPurgeInterval = try property.timeout()
        case "statestore.cache.max.bytes", "cache.max.bytes.buffering":
            runtime.cacheBytes = try bytes()
        case "input.buffer.max.bytes": runtime.inputBufferBytes = try bytes()
        case "statestore.uncommitted.max.bytes": runtime.uncommittedBytes = try bytes()
        case "statestore.memory.max.bytes": runtime.storeMemoryBytes = try bytes()
        case "application.server":
            do {
                let address = try ServerAddress(property.value)
                runtime.applicationServer = HostInfo(host: address.host, port: address.port)
            } catch {
                throw property.invalid("must be host:port")
            }
        case "task.timeout.ms": runtime.taskTimeout = try property.timeout()
        case "max.poll.interval.ms": runtime.maxPollInterval = try property.timeout()
        case "missing.topic.timeout.ms": runtime.missingTopicTimeout = try property.timeout()
        case let key where key.hasPrefix("client.tag."):
            runtime.clientTags[String(key.dropFirst("client.tag.".count))] = property.value
        case "num.standby.replicas", "session.timeout.ms", "heartbeat.interval.ms":
            warnings.append(
                "\(property.key) is ignored. Set the group's streams.\(property.key) on the brokers."
            )
        case "group.protocol", "group.instance.id":
            guard property.value.lowercased() != "streams" else { break }
            warnings.append(
                "\(property.key) is ignored. Threads are dynamic members of a streams group (KIP-1071)."
            )
        default: return false
        }
        return true
    }
}

extension ClientProperty {
    /// Returns the option that matches the property's value. The package of a Java class name is ignored.
    fileprivate func choice<Value>(_ choices: KeyValuePairs<String, Value>) throws(ClientSetupError)
        -> Value
    {
        guard let match = choices.first(where: { $0.key == value.split(separator: ".").last ?? "" })
        else {
            throw invalid("must be one of \(choices.map(\.key).joined(separator: ", "))")
        }
        return match.value
    }
}

internal import ClientRuntime
internal import ClientSetup
internal import MartletClient
internal import Settings
internal import StreamsCore
internal import StreamsRuntime
internal import TextFormats

extension StreamsConfiguration {
    /// Creates a configuration from Kafka's property names, which must include `application.id` and
    /// `bootstrap.servers`. The comment of each option names its property.
    ///
    /// The other properties go to ``kafka``. They may have the prefixes that ``kafka`` describes.
    ///
    /// - Throws: ``ApplicationError`` of the kind `invalidConfiguration`.
    public init(properties: [String: String]) throws(ApplicationError) {
        self.init(applicationID: "", bootstrapServers: [])
        let resolved: Properties
        var unread: Set<String>
        do {
            resolved = try ConfigVariableResolver.resolve(Properties(properties))
            let reader = SettingsReader(resolved)
            unread = Set(try reader.update(&processing, by: Self.processingSettings))
            unread.formIntersection(try reader.update(&runtime, by: Self.runtimeSettings))
        } catch {
            throw ApplicationError(.invalidConfiguration, error.description)
        }
        for name in unread {
            if name.hasPrefix("client.tag.") {
                runtime.clientTags[String(name.dropFirst("client.tag.".count))] = resolved[name]
            } else {
                // The value keeps its variables, because the clients resolve them.
                kafka.properties[name] = properties[name]
            }
        }
    }

    /// The names of the properties that only ``init(properties:)`` reads.
    static let ownPropertyNames = (processingSettings.map(\.entry) + runtimeSettings.map(\.entry))
        .map(\.name)

    /// The only Streams setting that Kafka defines as a consumer property, so that it may have a consumer's prefix.
    static let maxPollInterval = ConfigKey.timeout("max.poll.interval.ms")

    private static let processingSettings: [FieldSetting<ProcessingOptions>] =
        [
            .init(\.applicationID, .string("application.id")),
            .init(
                \.maxTaskIdle,
                ConfigKey.milliseconds("max.task.idle.ms", minimum: -1).map {
                    $0 < .zero ? nil : min($0, .milliseconds(1 << 40))
                }),
            .init(
                \.bufferedRecordsPerPartition, .int("buffered.records.per.partition", minimum: 0)),
            .init(\.quietInputTimeout, .timeout("quiet.input.timeout.ms")),
            .init(\.deadLetterTopic, .string("errors.dead.letter.queue.topic.name")),
            .init(
                \.processingErrorHandler,
                .javaClassChoice(
                    "processing.exception.handler",
                    [
                        "LogAndFailProcessingExceptionHandler": .fail,
                        "LogAndContinueProcessingExceptionHandler": .resume,
                    ])),
            .init(
                \.timestampPolicy,
                .javaClassChoice(
                    "default.timestamp.extractor",
                    [
                        "FailOnInvalidTimestamp": .failOnInvalid,
                        "LogAndSkipOnInvalidTimestamp": .skipInvalid,
                        "UsePartitionTimeOnInvalidTimestamp": .usePartitionTime,
                        "WallclockTimestampExtractor": .wallClock,
                    ])),
        ] + errorHandlerSettings(prefix: "default.") + errorHandlerSettings(prefix: "")

    /// Returns the error handler settings with `prefix` in their names. Before KIP-1056, the prefix was `default.`.
    private static func errorHandlerSettings(prefix: String) -> [FieldSetting<ProcessingOptions>] {
        [
            .init(
                \.deserializationErrorHandler,
                .javaClassChoice(
                    prefix + "deserialization.exception.handler",
                    [
                        "LogAndFailExceptionHandler": .fail,
                        "LogAndContinueExceptionHandler": .resume,
                    ])),
            .init(
                \.productionErrorHandler,
                .javaClassChoice(
                    prefix + "production.exception.handler",
                    ["DefaultProductionExceptionHandler": .fail])),
        ]
    }

    private static let runtimeSettings: [FieldSetting<RuntimeOptions>] = [
        .init(
            \.guarantee,
            .choice(
                "processing.guarantee",
                of: [("at_least_once", .atLeastOnce), ("exactly_once_v2", .exactlyOnce)])),
        .init(\.threadCount, .int("num.stream.threads", in: 1...RuntimeOptions.threadsMax)),
        .init(\.commitInterval, .timeout("commit.interval.ms")),
        .init(\.stateDirectory, .string("state.dir")),
        .init(\.stateCleanupDelay, .timeout("state.cleanup.delay.ms")),
        .init(\.allowsOrphanedState, .boolean("allow.orphaned.state")),
        .init(\.replicationFactor, replicationFactor),
        .init(\.repartitionPurgeInterval, .timeout("repartition.purge.interval.ms")),
        .init(\.cacheBytes, byteCountKey("cache.max.bytes.buffering")),
        .init(\.cacheBytes, byteCountKey("statestore.cache.max.bytes")),
        .init(\.inputBufferBytes, byteCountKey("input.buffer.max.bytes")),
        .init(\.uncommittedBytes, byteCountKey("statestore.uncommitted.max.bytes")),
        .init(\.storeMemoryBytes, byteCountKey("statestore.memory.max.bytes")),
        .init(\.applicationServer, applicationServer),
        .init(\.sendsTopologyDescription, .boolean("topology.description.push.enabled")),
        .init(\.taskTimeout, .timeout("task.timeout.ms")),
        .init(\.maxPollInterval, maxPollInterval),
        .init(\.missingTopicTimeout, .timeout("missing.topic.timeout.ms")),
    ]

    private static func byteCountKey(_ name: String) -> ConfigKey<Int> {
        .long(name, in: 0...1 << 50)
    }

    private static let replicationFactor: ConfigKey<Int16?> = ConfigKey.int(
        "replication.factor", in: -1...32767
    )
    .require("The value must be positive, or -1 for the broker's default.") { $0 != 0 }
    .map { $0 < 0 ? nil : Int16($0) }

    private static let applicationServer = ConfigKey<HostInfo>(
        "application.server", allowed: "host:port"
    ) {
        do {
            let address = try ServerAddress($0)
            return HostInfo(host: address.host, port: address.port)
        } catch {
            return nil
        }
    }
}

extension ConfigKey where Parsed: Sendable {
    /// Returns a setting whose value is one of the Java class names in `choices`. The class's Java package is ignored.
    fileprivate static func javaClassChoice(
        _ name: String, _ choices: KeyValuePairs<String, Parsed>
    )
        -> Self
    {
        Self(name, allowed: "one of: " + choices.map(\.key).joined(separator: ", ")) { text in
            choices.first { $0.key == text.split(separator: ".").last ?? "" }?.value
        }
    }
}

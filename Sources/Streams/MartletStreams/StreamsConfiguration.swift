internal import ClientRuntime
internal import ClientSetup
public import MartletClient
internal import Model
internal import Platform
public import StreamsCore
public import StreamsRuntime
internal import TextFormats

/// The settings of an application instance.
///
/// ```swift
/// var configuration = StreamsConfiguration(applicationID: "word-count", bootstrapServers: ["localhost:9092"])
/// configuration.runtime.guarantee = .exactlyOnce
/// configuration.processing.deserializationErrorHandler = .resume
/// configuration.kafka.tls = .init()
/// ```
public struct StreamsConfiguration: Sendable {
    /// The connection, security, producer and consumer settings. Some defaults differ from the defaults of a plain
    /// client: `linger.ms` 100, `batch.size` 64 KiB, `transaction.timeout.ms` 10,000, `fetch.max.bytes` 8 MiB and
    /// `fetch.max.wait.ms` 100.
    public var kafka: KafkaConfiguration
    /// The application ID, the error handlers and the handling of time.
    public var processing: ProcessingOptions
    /// The guarantee, threads, state directory, memory limits and listeners.
    public var runtime = RuntimeOptions()
    /// The log handler, which any thread can call. By default, warnings and errors go to standard error.
    public var log: @Sendable (StreamsLogLevel, String) -> Void = { level, message in
        if level != .info { HostProcess.writeError("\(level): \(message)\n") }
    }
    var warnings: [String] = []

    /// Creates a configuration with default settings. Each bootstrap server has the form `host:port`.
    public init(applicationID: String, bootstrapServers: [String]) {
        kafka = KafkaConfiguration(bootstrapServers: bootstrapServers)
        processing = ProcessingOptions(applicationID: applicationID)
    }

    /// Validates the configuration and reads the files that it names.
    func resolve() throws -> InstanceSettings {
        let resolved = try ResolvedConfiguration(kafka)
        var settings = InstanceSettings(
            processing: processing, runtime: runtime, client: resolved.client, log: log)
        try settings.producer.update(from: resolved.properties)
        try settings.consumer.update(from: resolved.properties)
        if resolved.properties["client.id"] == nil {
            settings.client.clientID = Identifier(processing.applicationID)
        }
        if resolved.properties["auto.offset.reset"] != nil {
            settings.runtime.offsetReset =
                switch settings.consumer.offsetReset {
                case .earliest, .timestamp: .earliest
                case .latest: .latest
                case .byDuration(let age): .byDuration(age)
                case .none: .fail
                }
        }
        if !runtime.stateDirectory.hasPrefix("/") {
            settings.runtime.stateDirectory =
                try HostProcess.workingDirectory() + "/" + runtime.stateDirectory
        }
        try settings.validate()
        for warning in warnings + resolved.warnings { log(.warning, warning) }
        return settings
    }
}

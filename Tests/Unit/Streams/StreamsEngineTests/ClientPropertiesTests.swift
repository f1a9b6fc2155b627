import ClientRuntime
import Synchronization
import Testing

@testable import MartletStreams

private final class MessageLog: KafkaLogger {
    let messages = Mutex<[String]>([])

    func log(_ event: KafkaLogEvent) { messages.withLock { $0.append(event.message) } }
}

@Suite("The client properties of a Streams application")
struct ClientPropertiesTests {
    private func resolve(
        _ properties: [String: String], _ change: (inout StreamsConfiguration) -> Void = { _ in }
    ) throws -> (settings: InstanceSettings, warnings: [String]) {
        let required = ["application.id": "app", "bootstrap.servers": "h:1"]
        var configuration = try StreamsConfiguration(
            properties: required.merging(properties) { $1 })
        let log = MessageLog()
        configuration.kafka.logger = log
        change(&configuration)
        return (try configuration.resolve().settings, log.messages.withLock { $0 })
    }

    @Test func `each client takes the value with its most specific prefix`() throws {
        let (settings, warnings) = try resolve([
            "request.timeout.ms": "1000", "consumer.request.timeout.ms": "2000",
            "restore.consumer.request.timeout.ms": "3000", "producer.request.timeout.ms": "4000",
            "main.consumer.fetch.max.bytes": "5", "global.consumer.fetch.max.bytes": "6",
            "admin.bootstrap.servers": "other:2", "consumer.max.poll.interval.ms": "7000",
        ])
        let roles: [ClientRole] = [
            .admin, .mainConsumer, .globalConsumer, .restoreConsumer, .producer,
        ]
        #expect(roles.map { settings.client($0).requestTimeout / .seconds(1) } == [1, 2, 2, 3, 4])
        #expect(roles.map { settings.client($0).bootstrapServers[0].port } == [2, 1, 1, 1, 1])
        #expect(roles[1...3].map { settings.consumer($0).maxBytes } == [5, 6, 8 << 20])
        #expect(settings.runtime.maxPollInterval == .seconds(7))
        #expect(warnings == [])
    }

    @Test(arguments: [
        "producer.fetch.max.bytes", "consumer.linger.ms", "admin.acks",
        "producer.commit.interval.ms",
        "restore.consumer.auto.offset.reset", "producer.transactional.id", "enable.auto.commit",
        "group.id", "max.poll.records", "consumer.session.timeout.ms", "default.api.timeout.ms",
        "ssl.truststore.location", "sasl.mechanism", "consumer.lingr.ms",
    ])
    func `a client property without effect causes a warning that names the property`(key: String)
        throws
    {
        let warnings = try resolve([key: "1"]).warnings
        #expect(warnings.count == 1)
        #expect(warnings.allSatisfy { $0.contains(key) })
    }

    @Test func `a property that a typed field or the guarantee overrides causes a warning`() throws
    {
        let (settings, warnings) = try resolve([
            "producer.linger.ms": "1", "processing.guarantee": "exactly_once_v2",
            "consumer.isolation.level": "read_uncommitted",
        ]) { $0.kafka.producer.linger = .milliseconds(2) }
        #expect(settings.producer.linger == .milliseconds(2))
        #expect(settings.consumer(.mainConsumer).isolationLevel == .readCommitted)
        #expect(
            warnings.map { $0.prefix { $0 != " " } } == ["producer.linger.ms", "isolation.level"])
    }

    @Test func `an invalid prefixed property is rejected with the role of its client`() {
        let error = #expect(throws: ApplicationError.self) {
            try resolve(["restore.consumer.fetch.max.bytes": "-1"])
        }
        #expect(error?.description.contains("restore-consumer") == true)
    }
}

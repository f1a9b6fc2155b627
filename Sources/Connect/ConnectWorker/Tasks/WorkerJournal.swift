internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import Model

/// The worker's implementation of `TopicJournal`. Its records are never part of the task's transactions.
final class WorkerJournal: TopicJournal {
    private static let writeTimeout = Duration.seconds(60)
    private static let interruptionCheckInterval = Duration.milliseconds(200)

    private let topic: Identifier
    private let services: PluginServices
    private let scanner: TopicScanner
    private let admin: BlockingAdmin
    private var producer: TaskProducer?

    init(
        topic: String, reader: [String: String], writer: [String: String], services: PluginServices
    )
        throws(ConnectError)
    {
        guard TopicName.isValid(topic) else { throw TopicName.error(for: topic) }
        (self.topic, self.services) = (Identifier(topic), services)
        func makeAdmin(_ overrides: [String: String]) throws(ConnectError) -> BlockingAdmin {
            let clients = services.setup.clients.addingProducerOverrides(overrides) {
                services.log.warn("journalSettingForbiddenByPolicy", ["setting": $0])
            }
            return BlockingAdmin(
                client: try clients.clientConfiguration(
                    .producer, id: "connector-journal-\(services.connectorName)"),
                runtime: services.worker.nextRuntime(), interruption: services.interruption)
        }
        scanner = TopicScanner(services, admin: try makeAdmin(reader))
        admin = try makeAdmin(writer)
    }

    deinit { producer?.close() }

    func read(_ receive: (String) throws -> Void) throws {
        let ranges = try scanner.offsetRanges(of: [topic.text]).filter { $0.key.partition == 0 }
        try scanner.read(ranges, onProgress: { _, _ in try services.interruption.check() }) {
            records in
            for record in records { if let text = record.value?.utf8 { try receive(text) } }
        }
    }

    func append(_ texts: [String]) throws(ConnectError) {
        guard !texts.isEmpty else { return }
        // After a failure, the producer is discarded, because it may still hold some of the records.
        let producer = if let open = self.producer.take() { open } else { try makeProducer() }
        defer { if self.producer == nil { producer.close() } }
        producer.submit(
            texts.map { ProducerRecord(topic: topic, partition: 0, value: SharedBytes(utf8: $0)) })
        let deadline = services.uptime + Self.writeTimeout
        while try !producer.waitUntilAcknowledged(for: Self.interruptionCheckInterval) {
            try services.interruption.check()
            guard services.uptime < deadline else {
                throw ConnectError(
                    .retriable,
                    "The worker could not write to the topic \(topic) within \(Self.writeTimeout).",
                    remedy: "Check that the topic's partition has a leader.")
            }
        }
        self.producer = producer
    }

    private func makeProducer() throws(ConnectError) -> TaskProducer {
        let configs = [
            ConfigSetting("cleanup.policy", "delete"), ConfigSetting("retention.ms", "-1"),
            ConfigSetting("retention.bytes", "-1"),
        ]
        try admin.ensureTopic(NewTopic(name: topic, partitionCount: 1, configs: configs))
        return TaskProducer(admin.client, ProducerConfiguration(), runtime: admin.runtime)
    }
}

extension PluginServices: JournalContext {
    func openJournal(
        topic: String, readerSettings: [String: String], writerSettings: [String: String]
    )
        throws(ConnectError) -> any TopicJournal
    {
        try WorkerJournal(
            topic: topic, reader: readerSettings, writer: writerSettings, services: self)
    }
}

extension WorkerSourceTask: JournalContext {
    func openJournal(
        topic: String, readerSettings: [String: String], writerSettings: [String: String]
    )
        throws(ConnectError) -> any TopicJournal
    {
        try services.openJournal(
            topic: topic, readerSettings: readerSettings, writerSettings: writerSettings)
    }
}

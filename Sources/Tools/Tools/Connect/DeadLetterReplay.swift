internal import Bytes
internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import Records
internal import TextFormats
internal import ToolKit

/// A replay, which writes the records of a connector's dead-letter topic back to their original topics.
///
/// Each transaction contains a batch of records and the offsets after that batch, which are committed for the group
/// `martlet-replay-CONNECTOR`. A new replay therefore continues where an interrupted replay ended. The transactional ID
/// has the same name as the group, so a new replay fences any replay that is still running. A replay stops at the end
/// offsets that the topic had when the replay started, so a record that fails again is not replayed in a loop.
struct DeadLetterReplay {
    struct Totals {
        var replayed = 0
        /// The number of records that another connector wrote to the same topic.
        var skipped = 0
        var isComplete = false
    }

    /// The prefix of the headers that describe a record's origin and error (KIP-298).
    private static let headerPrefix = "__connect.errors."

    private let connector: String
    private let topic: Identifier
    private let destination: Identifier?
    private let group: Identifier
    private let client: ClientConfiguration
    private var producer = ProducerConfiguration()
    private let host: ToolContext

    init(connector: String, topic: String, _ arguments: Arguments, on host: ToolContext)
        throws(ToolFailure)
    {
        (self.connector, self.topic, self.host) = (connector, Identifier(topic), host)
        (destination, group) = (
            arguments.value("to").map { Identifier($0) }, Identifier("martlet-replay-\(connector)")
        )
        guard destination != self.topic else {
            throw .usage("--to must not be the dead-letter topic itself.")
        }
        client = try host.clientConfiguration(arguments)
        var properties = try host.clientProperties(arguments)
        properties["transactional.id"] = group.text
        do { _ = try producer.update(from: properties) } catch { throw ToolFailure(error) }
    }

    func run() async throws(ToolFailure) -> Totals {
        var ranges = try await BoundedReader.offsetRanges(of: topic, client, on: host)
        let runtime = try host.runtime()
        let writer = Producer(client, producer: producer, runtime: runtime)
        let admin = Admin(client, runtime: runtime)
        let committed = try await mapClientError("The replay cannot start: ") {
            () async throws(ClientError) in
            // Initialization ends the transaction of an earlier replay, so the offsets that are read next are final.
            try await writer.perform(.initialize)
            return try await admin.listGroupOffsets(
                group, of: ranges.keys.sorted(), requireStable: true)
        }
        await admin.close()
        for (partition, position) in committed {
            guard let range = ranges[partition] else { continue }
            ranges[partition] =
                min(
                    max(position.offset.rawValue, range.lowerBound), range.upperBound)..<range
                .upperBound
        }
        let reader = try await BoundedReader(ranges, client, on: host)
        var totals = Totals()
        while !InterruptHandler.isInterrupted {
            guard let batch = try await reader.next() else {
                totals.isComplete = true
                break
            }
            guard !batch.positions.isEmpty else { continue }
            let own = batch.records.filter {
                Self.header("connector.name", of: $0) ?? connector == connector
            }
            let records = try own.map { letter throws(ToolFailure) in try restored(letter) }
            let prefix =
                "The replay stopped after \(totals.replayed) records, and continues there if it is repeated: "
            try await mapClientError(prefix) { () async throws(ClientError) in
                let offsets = batch.positions.mapValues { CommittedOffset($0) }
                try await writer.sendInTransaction(
                    records, offsets: .sendOffsets(offsets, ConsumerGroupMetadata(groupID: group)))
            }
            totals.replayed += own.count
            totals.skipped += batch.records.count - own.count
        }
        await reader.close()
        return totals
    }

    /// Returns the original record that a dead-letter record was made from.
    private func restored(_ letter: ConsumerRecord) throws(ToolFailure) -> ProducerRecord {
        guard let target = destination ?? Self.header("topic", of: letter).map({ Identifier($0) })
        else {
            throw .failed(
                "The record at offset \(letter.offset.rawValue) of \(letter.partition) does not name its original "
                    + "topic, because errors.deadletterqueue.context.headers.enable was false. Name a topic with --to."
            )
        }
        return ProducerRecord(
            topic: target,
            partition: destination == nil
                ? Self.header("partition", of: letter).flatMap { Int32($0) } : nil,
            key: letter.key, value: letter.value,
            headers: letter.headers.filter { !$0.key.array.starts(with: Self.headerPrefix.utf8) },
            timestamp: letter.timestamp.rawValue < 0 ? nil : letter.timestamp)
    }

    /// Returns the value of an error context header. A record that has failed in several sinks has one header from each
    /// sink, and the last header applies.
    private static func header(_ name: String, of letter: ConsumerRecord) -> String? {
        let key = SharedBytes(utf8: headerPrefix + name)
        return letter.headers.last { $0.key == key }?.value?.utf8
    }
}

internal import ClientRuntime
internal import ClientSetup
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Records
internal import Synchronization
internal import TextFormats
internal import ToolKit

/// Appends the records of a set-aside entry to a topic, in their original order and with new offsets. The entry is not
/// changed, so an interrupted restore loses nothing.
enum SetAsideRestore {
    /// The number of records after which the restore waits for all acknowledgements and checks for errors.
    private static let recordsPerFlush = 10_000

    /// The outcome of the records that have been sent.
    private final class Deliveries: Sendable {
        let state = Mutex<(written: Int, failure: (offset: Offset, error: ClientError)?)>((0, nil))

        func record(_ offset: Offset, _ result: Result<RecordMetadata, ClientError>) {
            state.withLock { state in
                guard case .failure(let error) = result else { return state.written += 1 }
                if offset < state.failure?.offset ?? Offset(.max) {
                    state.failure = (offset, error)
                }
            }
        }
    }

    static func run(
        _ stored: SetAsideStore.StoredEntry, clusterID: String, _ arguments: Arguments,
        on host: ToolContext
    ) async throws(ToolFailure) {
        let (entry, topic) = (stored.entry, try arguments.requiredIdentifier("topic"))
        guard entry.partition != .metadata else {
            throw .failed(
                "\(entry.id) contains cluster metadata, which cannot be appended to a topic. Read the files in "
                    + "\(stored.logPath) with martlet dump-log --cluster-metadata-decoder.")
        }
        var records = try SetAsideRecords(stored, arguments, on: host)
        let partition = try await targetPartition(
            for: entry, in: topic, clusterID: clusterID, arguments, host)
        var settings = ProducerConfiguration()
        var properties = try host.clientProperties(arguments)
        properties["acks"] = "all"
        do { _ = try settings.update(from: properties) } catch { throw ToolFailure(error) }
        let producer = Producer(
            try host.clientConfiguration(arguments), producer: settings, runtime: try host.runtime()
        )
        let deliveries = Deliveries()
        var unflushed = 0
        while deliveries.state.withLock({ $0.failure == nil }), let batch = try records.next() {
            let offsets = batch.map(\.offset)
            let copies = batch.map { record in
                ProducerRecord(
                    topic: topic, partition: partition, key: record.key, value: record.value,
                    headers: record.headers,
                    timestamp: record.timestamp.rawValue < 0 ? nil : record.timestamp)
            }
            await producer.enqueue(copies) { index, result in
                deliveries.record(offsets[index], result)
            }
            unflushed += batch.count
            guard unflushed >= recordsPerFlush else { continue }
            await producer.flush()
            unflushed = 0
        }
        await producer.flush()
        await producer.close()
        let (written, failure) = deliveries.state.withLock { $0 }
        if let failure {
            throw .failed(
                "The record at offset \(failure.offset.rawValue) was not appended: \(failure.error.description). "
                    + "\(written) records were appended. Continue with --from-offset \(failure.offset.rawValue)."
            )
        }
        host.output.line(
            "Appended \(written) records to \(topic). The entry is kept until you discard it or it expires."
        )
    }

    /// Verifies the cluster and the topic. Returns the entry's partition number if the topic has that partition, and
    /// otherwise nil, which lets the producer choose partitions by key.
    private static func targetPartition(
        for entry: SetAsideEntry, in topic: Identifier, clusterID: String, _ arguments: Arguments,
        _ host: ToolContext
    ) async throws(ToolFailure) -> Int32? {
        let admin = try await host.admin(arguments)
        let (cluster, described) = try await mapClientError { () async throws(ClientError) in
            let cluster = try await admin.describeCluster()
            let described = try await admin.describeTopics([topic])
            return (cluster, described)
        }
        await admin.close()
        guard cluster.clusterID == clusterID else {
            throw .failed(
                "The entry belongs to cluster \(clusterID), but the bootstrap server belongs to cluster "
                    + "\(cluster.clusterID). Nothing was changed. Correct --bootstrap-server, or use export."
            )
        }
        guard case .success(let description)? = described.first?.1 else {
            throw .failed(
                "Topic '\(topic)' does not exist or cannot be described. Create it with martlet topics --create."
            )
        }
        let number = entry.partition.partition
        return description.partitions.contains { $0.partition == number } ? number : nil
    }
}

internal import ClientRuntime
internal import Model
internal import Observability
private import Synchronization

/// A logger that remembers the partitions whose fetches have failed with `CORRUPT_MESSAGE`.
///
/// The consumer retries this error for ten seconds before it reports the error, because a broker may repair the
/// records. A tool with a shorter timeout uses this tracker to report why no record has arrived.
final class CorruptFetchTracker: KafkaLogger {
    private let failed = Mutex<Set<TopicPartition>>([])

    func log(_ event: KafkaLogEvent) {
        guard event.name == "requestRetried",
            event.fields["cause"] == ErrorCode.corruptMessage.name,
            let topic = event.fields["topic"],
            let number = event.fields["partition"].flatMap({ Int32($0) })
        else { return }
        failed.withLock { _ = $0.insert(TopicPartition(Identifier(topic), number)) }
    }

    /// Forgets the errors of a partition that the consumer has read up to its high watermark.
    func recordProgress(_ chunk: FetchedChunk) {
        guard chunk.nextOffset >= chunk.highWatermark else { return }
        failed.withLock { _ = $0.remove(chunk.partition) }
    }

    /// Returns one message for each assigned partition that the consumer could not read to its end.
    func errors(of consumer: Consumer) async -> [String] {
        var messages: [String] = []
        for partition in failed.withLock({ $0.sorted() }) {
            guard let offset = await consumer.position(of: partition) else { continue }
            messages.append(
                "\(partition) at offset \(offset.rawValue) cannot be read: \(ErrorCode.corruptMessage.name)"
            )
        }
        return messages
    }
}

internal import Bytes
internal import ClientRuntime
public import InvariantChecking
public import Model
internal import Ports

/// A consumer that reads a topic from the earliest offset.
public final class SimulatedConsumer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let host: SimulatedClientHost
    private let topicPartitions: [TopicPartition]
    /// The consumer's `client.rack`, or empty if it has none.
    private let rack: Identifier
    private let isolation: IsolationLevel
    private let timeline: Timeline
    private var consumer: LoopConsumer?
    /// The records read so far, by partition.
    public private(set) var records: [TopicPartition: [(offset: Offset, text: String)]] = [:]
    /// The offset of the latest value of each key, by partition. A tombstone removes its key.
    private var latestOffsets: [TopicPartition: [SharedBytes: Offset]] = [:]
    /// If true, the consumer maintains `latestOffsets`.
    var tracksKeys = false
    /// A callback that is invoked for each record that the consumer receives.
    var onRecord: (String, Offset, TopicPartition) -> Void = { _, _, _ in }
    /// Called when the consumer receives a corrupt batch.
    var onCorruptBatch: (String) -> Void = { _ in }
    private var positions: [TopicPartition: Offset] = [:]

    init(
        on host: SimulatedClientHost, topic: Identifier, partitionCount: Int32,
        rack: Identifier = "",
        isolation: IsolationLevel = .readUncommitted, timeline: Timeline
    ) {
        self.host = host
        self.rack = rack
        self.isolation = isolation
        self.timeline = timeline
        topicPartitions = (0..<partitionCount).map { TopicPartition(topic, $0) }
    }

    public func start() { start(at: [:]) }

    /// Starts to read. A partition that has no entry in `starts` is read from its earliest offset.
    func start(at starts: [TopicPartition: StartPosition]) {
        host.run { [self] in
            var configuration = ConsumerConfiguration.fromBeginning
            configuration.rack = rack
            configuration.isolationLevel = isolation
            consumer = host.makeConsumer(configuration)
            consumer?.onRecords = { [unowned self] in take() }
            consumer?.assign(
                topicPartitions.map { (partition: $0, start: starts[$0] ?? .reset(.earliest)) })
        }
    }

    private func take() {
        guard let consumer else { return }
        do throws(ClientError) {
            for chunk in try consumer.take() {
                try chunk.forEachRecord { record in
                    let text = record.value?.utf8 ?? "no text"
                    records[chunk.partition, default: []].append((record.offset, text))
                    if tracksKeys, let key = record.key {
                        latestOffsets[chunk.partition, default: [:]][key] =
                            record.value == nil ? nil : record.offset
                    }
                    onRecord(text, record.offset, chunk.partition)
                }
                positions[chunk.partition] = chunk.nextOffset
            }
        } catch {
            timeline.add("consumer: \(error)")
            if case .corruptBatch = error { onCorruptBatch("\(error)") }
        }
    }

    /// Returns the records that the consumer has read from the partition. If `tracksKeys` is true, the result has only
    /// the latest record of each key that has not been deleted.
    func currentRecords(of partition: TopicPartition) -> [(offset: Offset, text: String)] {
        let latest = Set(latestOffsets[partition, default: [:]].values)
        return records[partition, default: []].filter { !tracksKeys || latest.contains($0.offset) }
    }

    /// Returns whether the consumer has read past every acknowledged record in `history` that must not be lost.
    public func hasReached(_ history: ProduceConsumeHistory) -> Bool {
        topicPartitions.allSatisfy { topicPartition in
            // Retention may have deleted the remaining records, in which case the position skips past them.
            let next = history.allowsRetention ? consumer?.position(of: topicPartition) : nil
            return max(positions[topicPartition] ?? .zero, next ?? .zero)
                >= history.end(of: topicPartition)
        }
    }

    /// Returns true if the consumer has passed all committed records and transaction markers.
    func hasReachedCommittedEnd(_ checker: InvariantChecker) -> Bool {
        topicPartitions.allSatisfy {
            consumer?.position(of: $0) ?? .none >= checker.committedEnd(of: $0)
        }
    }

    public func close() {
        host.run { [self] in
            consumer?.close()
            consumer = nil
        }
    }
}

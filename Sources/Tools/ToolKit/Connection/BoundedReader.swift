package import ClientRuntime
package import Model
internal import Platform

/// A reader that reads a fixed offset range from each partition, and ignores the records that are appended later. By
/// default, it returns only committed records.
package final class BoundedReader {
    /// Records, and the offsets at which reading continues after them.
    package struct Batch {
        package var records: [ConsumerRecord] = []
        package var positions: [TopicPartition: Offset] = [:]
    }

    private let consumer: Consumer
    private let timeout: Duration
    private var unread: [TopicPartition: Range<Int64>]
    private var lastProgress = SystemClock.monotonic()

    /// Returns the offsets from the log start to the last stable offset of each partition.
    package static func offsetRanges(
        of topic: Identifier, _ client: ClientConfiguration, on host: ToolContext
    )
        async throws(ToolFailure) -> [TopicPartition: Range<Int64>]
    {
        let admin = Admin(client, runtime: try host.runtime())
        var ranges: [TopicPartition: Range<Int64>] = [:]
        do throws(ClientError) {
            let count =
                try await admin.describeTopics([topic]).first?.result.get().partitions.count ?? 0
            let partitions = (0..<Int32(count)).map { TopicPartition(topic, $0) }
            let starts = try await admin.listOffsets(partitions.map { ($0, .earliest) })
            let ends = try await admin.listOffsets(
                partitions.map { ($0, .latest) }, isolation: .readCommitted)
            for (start, end) in zip(starts, ends) {
                let (lower, upper) = (
                    try start.result.get().offset.rawValue, try end.result.get().offset.rawValue
                )
                ranges[start.partition] = max(min(lower, upper), 0)..<max(upper, 0)
            }
        } catch .rejected(.unknownTopicOrPartition, _) {
            throw .failed("Topic \(topic) does not exist. Check its name and --bootstrap-server.")
        } catch {
            throw .failed("Topic \(topic) cannot be read: \(error)")
        }
        await admin.close()
        return ranges
    }

    package init(
        _ ranges: [TopicPartition: Range<Int64>], _ client: ClientConfiguration,
        isolation: IsolationLevel = .readCommitted, on host: ToolContext
    ) async throws(ToolFailure) {
        var settings = ConsumerConfiguration()
        (settings.isolationLevel, settings.offsetReset) = (isolation, .earliest)
        settings.allowsAutoTopicCreation = false
        (unread, timeout) = (ranges.filter { !$0.value.isEmpty }, client.operationTimeout)
        consumer = try host.makeConsumer(client, settings)
        await consumer.assign(unread.map { ($0.key, .offset(Offset($0.value.lowerBound))) })
    }

    /// Returns the next batch, which may be empty, or nil after the end of all ranges. Throws if no partition advances
    /// within the client's operation timeout.
    package func next() async throws(ToolFailure) -> Batch? {
        guard !unread.isEmpty else { return nil }
        var batch = Batch()
        do { batch.records = try await consumer.poll(timeout: .milliseconds(200)) } catch {
            throw ToolFailure(error)
        }
        batch.records.removeAll { unread[$0.partition]?.contains($0.offset.rawValue) != true }
        // The position also passes transaction markers and aborted records.
        for (partition, range) in unread {
            guard let position = await consumer.position(of: partition)?.rawValue,
                position > range.lowerBound
            else {
                continue
            }
            batch.positions[partition] = Offset(min(position, range.upperBound))
            unread[partition] = position < range.upperBound ? position..<range.upperBound : nil
            if unread[partition] == nil { _ = await consumer.pause(partition) }
            lastProgress = SystemClock.monotonic()
        }
        if let partition = unread.keys.min(), SystemClock.monotonic() - lastProgress > timeout {
            throw .failed("Reading \(partition) timed out. Check that its leader is available.")
        }
        return batch
    }

    package func close() async { await consumer.close() }
}

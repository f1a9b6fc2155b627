internal import Bytes
internal import ClientCore
public import Model
internal import Records
internal import Wire
internal import WireMessages

extension Admin {
    /// Returns the timestamp of the first record at or after each offset, by fetching it from the partition leader.
    /// Partitions with no readable record are omitted.
    public func recordTimestamps(
        _ offsets: [(TopicPartition, Offset)]
    ) async -> [TopicPartition: Timestamp] {
        guard !offsets.isEmpty else { return [:] }
        var consumer = ConsumerConfiguration()
        consumer.allowsAutoTopicCreation = false
        consumer.offsetReset = .earliest
        // One batch per partition is enough. Brokers return a whole batch even if it exceeds this limit.
        consumer.partitionMaxBytes = 1
        // If retention has removed an offset, the first remaining record is the correct result.
        let reader = Consumer(configuration, consumer: consumer, runtime: runtime) { _ in }
        await reader.assign(offsets.map { (partition: $0.0, start: .offset($0.1)) })
        var found: [TopicPartition: Timestamp] = [:]
        // Stop at the first empty poll, because offsets at the log end and leaderless partitions return nothing.
        while found.count < offsets.count {
            let records: [ConsumerRecord]
            do { records = try await reader.poll(timeout: .seconds(2)) } catch { break }
            guard !records.isEmpty else { break }
            for record in records where found[record.partition] == nil {
                found[record.partition] = record.timestamp
                await reader.pause(record.partition)
            }
        }
        await reader.close()
        return found
    }
}

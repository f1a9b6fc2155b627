internal import Bytes
public import ClientCore
public import Model
internal import Records
internal import Wire
internal import WireMessages

extension Admin {
    /// The result for each partition: the magic byte of its oldest batch, or nil if the partition is empty.
    public typealias MessageFormats = [TopicPartition: Result<Int8?, ClientError>]

    private static var formatProbePartitionsMax: Int { 64 }
    private static var formatProbeBytes: Int32 { 16 << 10 }
    /// The last Fetch version that identifies topics by name.
    private static var lastFetchVersionWithNames: Int16 { 12 }

    /// Returns the message format of the oldest batch of each partition. This requires the Read permission on the
    /// topics. It fetches the start of each log and joins no group.
    public func oldestMessageFormats(
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> MessageFormats {
        var formats: MessageFormats = [:]
        var starts: [TopicPartition: Offset] = [:]
        for (partition, result) in try await listOffsets(partitions.map { ($0, .earliest) }) {
            switch result {
            case .success(let start): starts[partition] = start.offset
            case .failure(let error): formats[partition] = .failure(error)
            }
        }
        while !starts.isEmpty {
            let next = starts.keys.sorted().prefix(Self.formatProbePartitionsMax)
            let found = try await sendToLeaders(Self.formatProbe(of: Array(next), at: starts))
            // A response omits a batch that exceeds the size limit, unless it is the first batch in the response. Each
            // round therefore resolves at least its first partition.
            for (partition, result) in found
            where result != .success(nil) || partition == next.first {
                formats[partition] = result.map { $0 ?? nil }
                starts[partition] = nil
            }
        }
        return formats
    }

    /// Returns a fetch of the partitions' first batches. A partition's value is nil if the response lacks its batch.
    private static func formatProbe(
        of partitions: [TopicPartition], at starts: [TopicPartition: Offset]
    )
        -> LeaderRequest<FetchRequest, Int8??>
    {
        LeaderRequest(
            partitions: partitions,
            versions: FetchRequest.validVersions.lowerBound...lastFetchVersionWithNames,
            makeRequest: { topics, _ in
                FetchRequest(
                    topics: topics.map { name, partitions in
                        .init(
                            topic: name,
                            partitions: partitions.map {
                                let start = starts[TopicPartition(name, $0.partition)] ?? .zero
                                return .init(
                                    partition: $0.partition, fetchOffset: start.rawValue,
                                    partitionMaxBytes: formatProbeBytes)
                            })
                    })
            },
            readResponse: { response in
                response.responses.flatMap { topic in
                    topic.partitions.map {
                        (
                            TopicPartition(topic.topic, $0.partitionIndex),
                            $0.errorCode.result(format(in: $0))
                        )
                    }
                }
            })
    }

    /// Returns nil if the partition has records, but the response contains none of them.
    private static func format(in data: FetchResponse.PartitionData) -> Int8?? {
        let position = RecordBatchHeader.FieldOffset.magic
        if let records = data.records, records.count > position {
            return Int8(bitPattern: records[position])
        }
        return data.highWatermark <= data.logStartOffset ? .some(nil) : .none
    }
}

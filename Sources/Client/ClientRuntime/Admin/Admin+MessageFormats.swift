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
    private static var controlProbeBytes: Int32 { 256 }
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
            let found = try await sendToLeaders(
                Self.probe(of: Array(next), at: starts, bytesMax: Self.formatProbeBytes) {
                    Self.format(in: $0)
                })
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

    /// Returns the partitions that have a control batch, such as a transaction marker, at the given offset. A consumer
    /// cannot distinguish such a batch from a gap that compaction has left.
    package func partitions(withControlBatchAt offsets: [TopicPartition: Offset])
        async throws(ClientError) -> Set<TopicPartition>
    {
        let probe = Self.probe(
            of: offsets.keys.sorted(), at: offsets, bytesMax: Self.controlProbeBytes
        ) {
            $0.records
        }
        var found: Set<TopicPartition> = []
        for (partition, result) in try await sendToLeaders(probe) {
            guard let records = try result.get(), let offset = offsets[partition] else { continue }
            var batches = RecordBatchSequence(records)
            // A control batch is smaller than the limit, so a partial batch is never a control batch.
            let first: RecordBatchView?
            do { first = try batches.next() } catch {
                throw .corruptBatch(partition, offset: offset, reason: "\(error)")
            }
            if let first, first.isControl, first.baseOffset == offset { found.insert(partition) }
        }
        return found
    }

    /// Returns a fetch of at most `bytesMax` bytes from each partition, whose results `read` interprets.
    private static func probe<Value: Sendable>(
        of partitions: [TopicPartition], at starts: [TopicPartition: Offset], bytesMax: Int32,
        read: @escaping @Sendable (FetchResponse.PartitionData) -> Value
    ) -> LeaderRequest<FetchRequest, Value> {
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
                                    partitionMaxBytes: bytesMax)
                            })
                    })
            },
            readResponse: { response in
                response.responses.flatMap { topic in
                    topic.partitions.map {
                        (
                            TopicPartition(topic.topic, $0.partitionIndex),
                            $0.errorCode.result(read($0))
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

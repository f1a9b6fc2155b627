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
        let fetched = try await withLeaders(of: starts.keys.sorted()) { leader, led in
            var found: MessageFormats = [:]
            var pending = starts.filter { led.contains($0.key) }.sorted { $0.key < $1.key }
            // A response omits a batch that exceeds the size limit, unless it is the first batch in the response. Each
            // request therefore resolves at least its first partition.
            while !pending.isEmpty {
                let next = Array(pending.prefix(Self.formatProbePartitionsMax))
                found.merge(await fetchFormats(at: next, from: leader)) { $1 }
                if found[next[0].key] == nil { found[next[0].key] = .success(nil) }
                pending.removeAll { found[$0.key] != nil }
            }
            return found
        }
        return formats.merging(fetched) { $1 }
    }

    private func fetchFormats(
        at starts: [(key: TopicPartition, value: Offset)], from leader: BrokerID
    ) async -> MessageFormats {
        var request = FetchRequest()
        for (partition, start) in starts {
            var entry = FetchRequest.FetchPartition()
            entry.partition = partition.partition
            entry.fetchOffset = start.rawValue
            entry.partitionMaxBytes = Self.formatProbeBytes
            if request.topics.last?.topic != partition.topic {
                request.topics.append(FetchRequest.FetchTopic())
                request.topics[request.topics.count - 1].topic = partition.topic
            }
            request.topics[request.topics.count - 1].partitions.append(entry)
        }
        var found: MessageFormats = [:]
        do {
            let versions = FetchRequest.validVersions.lowerBound...Self.lastFetchVersionWithNames
            let response = try await send(request, to: .node(leader), versions: versions).message
            try response.errorCode.check()
            for topic in response.responses {
                for data in topic.partitions {
                    found[TopicPartition(topic.topic, data.partitionIndex)] = Self.format(in: data)
                }
            }
        } catch {
            for (partition, _) in starts { found[partition] = .failure(error) }
        }
        return found
    }

    /// Returns nil if the partition has records, but the response contains none of them.
    private static func format(in data: FetchResponse.PartitionData) -> Result<Int8?, ClientError>?
    {
        guard data.errorCode == .none else {
            return .failure(.rejected(data.errorCode, message: nil))
        }
        let position = RecordBatchHeader.FieldOffset.magic
        if let records = data.records, records.count > position {
            return .success(Int8(bitPattern: records[position]))
        }
        return data.highWatermark <= data.logStartOffset ? .success(nil) : nil
    }
}

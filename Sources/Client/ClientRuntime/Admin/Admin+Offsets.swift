public import ClientCore
public import Model

extension Admin {
    /// Looks up offsets at the partition leaders. Returns one result per partition, in input order. A partition fails
    /// if it has no leader or its leader returns an error.
    public func listOffsets(
        _ requested: [(partition: TopicPartition, spec: OffsetSpec)],
        isolation: IsolationLevel = .readUncommitted
    ) async throws(ClientError)
        -> [(partition: TopicPartition, result: Result<ListedOffset, ClientError>)]
    {
        let specs = Dictionary(requested.map { ($0, $1) }) { $1 }
        let found = try await sendToLeaders(.listOffsets(specs, isolation: isolation))
        return requested.compactMap { item in found[item.partition].map { (item.partition, $0) } }
    }

    /// Deletes records by advancing each partition's log start offset to `before`, or to the high watermark if `before`
    /// is -1 (KIP-107). Returns each partition's low watermark (the lowest log start offset among its replicas) or
    /// error, in input order.
    public func deleteRecords(
        _ requested: [(partition: TopicPartition, before: Offset)]
    ) async throws(ClientError)
        -> [(partition: TopicPartition, result: Result<Offset, ClientError>)]
    {
        let offsets = Dictionary(requested.map { ($0, $1) }) { $1 }
        let found = try await sendToLeaders(.deleteRecords(before: offsets))
        return requested.compactMap { item in found[item.partition].map { (item.partition, $0) } }
    }
}

internal import Bytes
internal import ClientRuntime
internal import Model
internal import RemoteLogMetadata
internal import RemoteStorage
internal import ToolKit

/// The remote segments of a cluster, according to the topic `__remote_log_metadata`.
struct RemoteLogCatalog {
    private(set) var cache = RemoteLogMetadataCache()
    /// The IDs of the segments whose deletion has finished. That state is final.
    private(set) var deletedSegments: Set<UUID> = []

    /// Reads all records that were committed before this call. Skips invalid records, as the brokers do.
    static func load(_ client: ClientConfiguration, on host: ToolContext) async throws(ToolFailure)
        -> RemoteLogCatalog
    {
        let ranges = try await BoundedReader.offsetRanges(
            of: RemoteLogMetadataTopic.name, client, on: host)
        let reader = try await BoundedReader(ranges, client, on: host)
        var catalog = RemoteLogCatalog()
        while let batch = try await reader.next() {
            guard !InterruptHandler.isInterrupted else { throw .exit(ExitCode.interrupted) }
            for record in batch.records {
                do {
                    if let event = try RemoteLogEvent(decoding: record.value ?? .empty) {
                        catalog.apply(event)
                    }
                } catch {
                    host.output.error(
                        "Warning: The record at offset \(record.offset.rawValue) of \(record.partition) was skipped, "
                            + "because it is not remote log metadata: \(error). Only brokers may write to that topic."
                    )
                }
            }
        }
        await reader.close()
        return catalog
    }

    mutating func apply(_ event: RemoteLogEvent) {
        if cache.apply(event), case .updated(let id, .deleteFinished, _) = event.change {
            deletedSegments.insert(id)
        }
    }

    /// Returns the segments of a partition that are completely uploaded and not being deleted, in ascending order of
    /// start offset.
    func readableSegments(of partition: PartitionKey) -> [RemoteSegmentMetadata] {
        cache[partition]?.segments.filter { $0.state == .copyFinished } ?? []
    }

    /// Returns the readable segments of a partition that are not recorded as damaged.
    func intactSegments(of partition: PartitionKey) -> [LocatedSegment] {
        guard let list = cache[partition] else { return [] }
        return readableSegments(of: partition).filter { !list.isDamaged($0) }.map {
            let name = RemoteSegmentName(
                topic: list.topic.text, topicID: partition.topicID.uuid,
                partition: partition.partition,
                startOffset: $0.startOffset, segmentID: $0.id)
            return LocatedSegment(
                $0, at: RemoteSegment(name: name, customMetadata: $0.customMetadata))
        }
    }
}

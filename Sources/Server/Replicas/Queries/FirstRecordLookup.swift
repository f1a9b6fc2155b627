internal import Bytes
internal import LogDirectories
internal import LogStorage
package import Model
internal import ServerCore
internal import Synchronization

/// The first record at or after an offset, as far as consumer lag needs it.
package enum FirstRecord: Equatable, Sendable {
    case written(at: Timestamp)
    /// Only transaction markers, or nothing, lie between the offset and the high watermark.
    case absent
    /// The record has no timestamp, or the leader could not read it.
    case unknown

    /// Converts an element of `firstRecordTimestamps` in a ListOffsets response.
    package init(encoded value: Int64) {
        self = value >= 0 ? .written(at: Timestamp(value)) : value == -2 ? .absent : .unknown
    }

    package var encoded: Int64 {
        switch self {
        case .written(let timestamp): timestamp.rawValue
        case .unknown: -1
        case .absent: -2
        }
    }
}

/// Looks up the timestamps of the records at given offsets. A group coordinator uses the timestamps to compute consumer
/// lag in seconds.
///
/// Kafka's protocol has no such request, so Martlet adds extension fields to the partition entries of ListOffsets
/// (docs/design/requests.md).
package enum FirstRecordLookup {
    /// The maximum number of offsets that a broker looks up for one request.
    package static let offsetsMax = 20_000

    /// The offsets to look up in one partition.
    package struct Query: Sendable {
        let key: PartitionKey
        let offsets: [Offset]
        /// The high watermark that the caller has seen. Records at or above it are ignored.
        let end: Offset

        package init(key: PartitionKey, offsets: [Offset], end: Offset) {
            self.key = key
            self.offsets = offsets
            self.end = end
        }
    }

    /// Looks up the offsets in partitions that this broker leads. Calls `finish` on the loop of `home`, with one array
    /// of results for each query. The loops read batch headers only, and yield to other requests between offsets.
    package static func run(
        on home: ReplicaManager, _ queries: [Query], finish: @escaping ([[FirstRecord]]) -> Void
    ) {
        guard !queries.isEmpty else { return finish([]) }
        let ranges = queries.flatMap { query in
            query.offsets.map { (key: query.key, offsets: min($0, query.end)..<query.end) }
        }
        let results = Mutex(ranges.map { _ in FirstRecord.absent })
        let keys = ranges.map { $0.offsets.isEmpty ? nil : $0.key }
        PartitionQuery.run(on: home, keys) { replicaManager, key, position in
            let record = firstRecord(in: ranges[position].offsets, of: key, replicaManager)
            results.withLock { $0[position] = record }
        } finish: {
            var rest = results.withLock { $0 }[...]
            finish(
                queries.map { query in
                    defer { rest = rest.dropFirst(query.offsets.count) }
                    return Array(rest.prefix(query.offsets.count))
                })
        }
    }

    private static func firstRecord(
        in range: Range<Offset>, of key: PartitionKey, _ replicaManager: ReplicaManager
    ) -> FirstRecord {
        guard !replicaManager.context.isClosed, let partition = replicaManager.partitions[key],
            partition.leader != nil, !partition.isOffline, replicaManager.descriptors.mayOpenFiles()
        else { return .unknown }
        if partition.log.remoteStartOffset != nil, range.lowerBound < partition.log.logStartOffset {
            let segments = replicaManager.remoteLogs?.timestamps(of: partition) ?? []
            // The newest record of the offset's segment stands for the record, which saves a download.
            let segment = segments.last { $0.offset <= range.lowerBound } ?? segments.first
            guard let time = segment?.maxTimestamp, time.rawValue >= 0 else { return .unknown }
            return .written(at: time)
        }
        do throws(LogError) {
            let timestamp = try partition.log.timestampOfFirstRecord(
                from: range.lowerBound, upTo: range.upperBound)
            guard let timestamp else { return .absent }
            return timestamp.rawValue >= 0 ? .written(at: timestamp) : .unknown
        } catch {
            // The conversion takes the directory offline if the disk has failed, as it does for a fetch.
            _ = partition.errorCode(reading: error)
            return .unknown
        }
    }
}

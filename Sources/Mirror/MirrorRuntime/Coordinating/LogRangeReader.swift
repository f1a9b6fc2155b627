internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import MirrorCore
internal import Model
internal import Ports
internal import WireMessages

/// Reads the source cluster's high watermarks and log start offsets. The mirror needs these offsets to compute a cut.
///
/// The type of request depends on the partition. Partitions that have had recent writes are queried with ListOffsets.
/// Quiet partitions (`QuietPartitions`) are queried with incremental fetches (KIP-227) that return immediately.
final class LogRangeReader {
    typealias Offsets = SourceCluster.PartitionResults<Offset>
    private typealias Responses = SourceCluster.PartitionResults<FetchResponse.PartitionData>

    private let source: SourceCluster
    private var quiet = QuietPartitions()
    /// The fetch sessions with the source cluster's brokers, keyed first by session number and then by broker ID. A
    /// session allows only one request at a time, so concurrent reads use different session numbers.
    private var sessions: [Int: [BrokerID: SourceFetchSession]] = [:]

    init(_ source: SourceCluster) { self.source = source }

    private var now: Instant { source.admin.loop.now }

    /// Reads the source cluster's high watermarks of `partitions`, which must be sorted.
    ///
    /// - Parameter session: The index of the fetch session to use. A fetch session permits one request at a time, so
    ///   concurrent calls must pass different indexes.
    func highWatermarks(
        of partitions: [TopicPartition], in topology: ClusterTopology, session: Int = 0,
        then: @escaping (Offsets) -> Void
    ) {
        read(.latest, of: partitions, in: topology, session: session) { [self] results in
            quiet.record(highWatermarks: results.values, in: topology, now: now)
            then(results)
        }
    }

    /// Reads the source cluster's log start offsets of `partitions`, which must be sorted.
    func logStarts(
        of partitions: [TopicPartition], in topology: ClusterTopology,
        then: @escaping (Offsets) -> Void
    ) {
        // Use a separate fetch session for the log start offsets. The requests for high watermarks include
        // `__consumer_offsets`, but the requests for log start offsets do not. A shared session would therefore have to
        // remove and add that topic's partitions again and again.
        read(.earliest, of: partitions, in: topology, session: -1, then: then)
    }

    private func read(
        _ spec: OffsetSpec, of partitions: [TopicPartition], in topology: ClusterTopology,
        session number: Int, then: @escaping (Offsets) -> Void
    ) {
        var listed: [TopicPartition] = []
        var fetches: [BrokerID: [BackupSession.Fetch]] = [:]
        for partition in partitions {
            guard let offset = quiet.fetchOffset(of: partition, in: topology, now: now),
                let found = topology.partitions[partition]
            else {
                listed.append(partition)
                continue
            }
            fetches[found.leader, default: []].append(
                BackupSession.Fetch(
                    partition: partition, offset: offset, lastFetchedEpoch: .none,
                    leaderEpoch: found.leaderEpoch))
        }
        var (offsets, responses): (Offsets?, [Responses]?) = (nil, nil)
        let requested = fetches.values.flatMap { $0.map(\.partition) }.sorted()
        let finishIfComplete = { [self] in
            guard let offsets, let responses else { return }
            then(adding(spec, of: requested, from: responses, to: offsets))
        }
        source.offsets(spec, of: listed, in: topology) {
            offsets = $0
            finishIfComplete()
        }
        source.gather(fetches.sorted { $0.key < $1.key }) { leader, done in
            let session = sessions[number]?[leader.key] ?? SourceFetchSession()
            sessions[number, default: [:]][leader.key] = session
            source.fetchPartitions(
                leader.value, in: topology, bytesMax: 1, waitsForRecords: false, session: session,
                then: done)
        } then: { (all: [Responses]) in
            responses = all
            finishIfComplete()
        }
    }

    /// Merges the offsets from Fetch responses with the offsets from ListOffsets responses.
    ///
    /// - Parameter spec: `.latest` selects the high watermarks. Any other value selects the log start offsets.
    /// - Parameter partitions: The partitions to look up in the Fetch `responses`. These partitions are quiet. Fetch is
    ///   cheap for them, because an incremental Fetch response omits unchanged partitions.
    /// - Parameter listed: The offsets that ListOffsets has returned for the other partitions.
    private func adding(
        _ spec: OffsetSpec, of partitions: [TopicPartition], from responses: [Responses],
        to listed: Offsets
    ) -> Offsets {
        var results = listed
        for partition in partitions {
            let found = responses.lazy.compactMap { $0.values[partition] }.first
            let offset = spec == .latest ? found?.highWatermark : found?.logStartOffset
            if found?.errorCode == ErrorCode.none, let offset, (0...1 << 62).contains(offset) {
                results.values[partition] = Offset(offset)
                continue
            }
            quiet.recordFailedFetch(now: now)
            results.failure =
                results.failure ?? responses.lazy.compactMap(\.failure).first
                ?? BackupError("The source has not returned the offsets of \(partition).")
        }
        return results
    }
}

internal import BackupCore
internal import ClientRuntime
internal import Model
internal import Ports
internal import Wire
internal import WireMessages

extension SourceCluster {
    /// `watch` sends a long-polling Fetch request only if at least this much time remains until its deadline.
    private static let watchTimeMin = Duration.seconds(1)

    /// Watches the empty `partitions` for their first records until `deadline`, with one long-polling Fetch request per
    /// leader. A leader responds as soon as a record arrives. The backup thus knows that the partition has records,
    /// even if the leader fails before the backup takes its next restore point.
    ///
    /// If a request fails, this method stops polling that leader and reports no error. The backup reports the failure
    /// when it takes the next restore point.
    ///
    /// - Parameter onResponse: Receives the high watermarks in each response, and returns true to continue polling.
    func watch(
        _ partitions: [TopicPartition], in topology: ClusterTopology, until deadline: Instant,
        onResponse: @escaping ([TopicPartition: Offset]) -> Bool
    ) {
        let start = loop.now
        guard deadline - start >= Self.watchTimeMin else { return }
        let wait = min(deadline - start, requestTimeout / 2)
        let groups = Dictionary(grouping: partitions) { topology.partitions[$0]?.leader ?? .none }
        for (_, led) in groups.sorted(by: { $0.key < $1.key }) {
            let fetches = led.map {
                BackupSession.Fetch(
                    partition: $0, offset: .zero, lastFetchedEpoch: .none, leaderEpoch: .none)
            }
            fetchPartitions(fetches, in: topology, bytesMax: 1, waitsForRecords: true, for: wait) {
                [self] results in
                let ends = results.values.filter { $0.value.errorCode == .none }
                    .mapValues { Offset($0.highWatermark) }
                let empty = led.filter { ends[$0] == .zero }
                // If the leader throttles this client, the fetch returns early although no partition has new records.
                // Stop polling in that case, to avoid a busy loop.
                guard onResponse(ends), empty.count < led.count || loop.now - start >= wait / 2
                else { return }
                watch(empty, in: topology, until: deadline, onResponse: onResponse)
            }
        }
    }
}

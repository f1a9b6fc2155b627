internal import BackupCore
internal import ClientRuntime
internal import Model
internal import Ports
internal import Wire
internal import WireMessages

extension SourceCluster {
    /// `watch` sends a long-polling Fetch request only if at least this much time remains until its deadline.
    private static let watchTimeMin = Duration.seconds(1)

    /// Watches empty partitions for their first records until `deadline`, with a long-polling Fetch request to each
    /// leader.
    ///
    /// A partition can receive its first record and then lose its leader, both between two restore points. Without this
    /// method, the backup would wrongly treat that partition as still empty.
    ///
    /// If a request fails, this method silently stops polling that leader. The backup reports the failure when it takes
    /// the next restore point.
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
                // Stop polling if the fetch has returned early without new records. This happens when the leader
                // throttles this client, and fetching again would then cause a busy loop.
                guard onResponse(ends), empty.count < led.count || loop.now - start >= wait / 2
                else { return }
                watch(empty, in: topology, until: deadline, onResponse: onResponse)
            }
        }
    }
}

internal import Bytes
internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import PrivateMessages
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import TextFormats
internal import Wire

/// The handler for DescribeRemoteLogs (v0), a private API. It returns the status of each tiered partition that this
/// broker leads (docs/design/tiered-storage.md).
enum DescribeRemoteLogsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeRemoteLogsRequest = try scope.request()
        let (context, shard, names) = (scope.context, scope.shard, Set(request.topics))
        let collector = ResultCollector<[JSONValue]>(count: shard.peers.count) { lists in
            let json = JSONValue.array(lists.flatMap(\.self)).text()
            context.respond(DescribeRemoteLogsResponse(statuses: SharedBytes(utf8: json)))
        }
        let bound = LoopBound(collector, on: shard.context.loop)
        for (index, peer) in shard.peers.enumerated() {
            peer.run { shard in
                let statuses = remoteLogs(of: names, in: shard)
                bound.run { $0.record(index, statuses) }
            }
        }
    }

    static func remoteLogs(of topics: Set<Identifier>, in shard: Shard) -> [JSONValue] {
        let now = shard.context.loop.wallTime
        let selected = shard.replicaManager.partitions.values.filter {
            topics.isEmpty || topics.contains($0.name.topic)
        }.sorted { $0.name < $1.name }
        guard let remoteLogs = shard.replicaManager.remoteLogs else {
            return selected.filter { $0.settings.tiering != nil }.map(unconfiguredReplica)
        }
        return selected.compactMap { partition in
            if partition.settings.tiering == nil, partition.log.remoteStartOffset != nil,
                !partition.isRemoteDeletionConfirmed
            {
                return replicaWithoutTopicConfig(partition)
            }
            guard let status = remoteLogs.status(of: partition) else {
                return remoteLogs.startFailure(ofFollower: partition).map {
                    failedReplica(partition, error(of: "follow", $0, now: now))
                }
            }
            let failures = [
                ("upload", status.copyFailure), ("read", status.readFailure),
                ("delete", status.deleteFailure), ("lead", status.leaderStartFailure),
                ("restore", status.producerRestoreFailure),
            ]
            let errors = failures.compactMap { operation, failure in
                failure.map { error(of: operation, $0, now: now) }
            }
            return [
                "topic": partition.name.topic, "partition": partition.name.partition,
                "isMetadataLoaded": status.isMetadataLoaded, "localSize": partition.log.size,
                "remoteSize": status.remoteBytes, "remoteSegments": status.remoteSegments,
                "uploadLagBytes": status.copyLagBytes, "uploadLagSegments": status.copyLagSegments,
                "uploadStallMs": status.copyStall?.inMilliseconds, "errors": errors,
            ]
        }
    }

    /// Describes a leader or a follower of a tiered partition on a broker that has no tiered storage.
    private static func unconfiguredReplica(_ partition: Partition) -> JSONValue {
        let error: JSONValue = [
            "operation": "configure", "cause": "not-configured", "ageMs": 0,
            "message": "The broker's settings do not enable tiered storage.",
        ]
        return failedReplica(partition, error)
    }

    /// Describes a replica that has remote records although its topic does not enable tiered storage
    /// (docs/design/tiered-storage.md).
    private static func replicaWithoutTopicConfig(_ partition: Partition) -> JSONValue {
        let error: JSONValue = [
            "operation": "enable", "cause": "topic-not-tiered", "ageMs": 0,
            "message": "The topic has remote records, but lacks remote.storage.enable=true.",
        ]
        return failedReplica(partition, error)
    }

    private static func failedReplica(_ partition: Partition, _ error: JSONValue) -> JSONValue {
        [
            "topic": partition.name.topic, "partition": partition.name.partition,
            "localSize": partition.log.size, "errors": [error],
        ]
    }

    private static func error(of operation: String, _ failure: RemoteLogFailure, now: Timestamp)
        -> JSONValue
    {
        [
            "operation": operation, "cause": failure.cause.name,
            "message": failure.description, "ageMs": (now - failure.time).inMilliseconds,
        ]
    }
}

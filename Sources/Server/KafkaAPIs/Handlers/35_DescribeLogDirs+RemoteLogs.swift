internal import Bytes
internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import TextFormats
internal import Wire
internal import WireMessages

extension DescribeLogDirsHandler {
    /// The private tagged field that requests and returns the status of tiered partitions (decision 0265).
    static let remoteLogsTag: UInt32 = 0x4d4c + 21

    /// Responds with a JSON array that describes each tiered partition that this broker leads.
    ///
    /// - Parameter topics: The topic names, separated by commas. An empty field selects all topics.
    static func describeRemoteLogs(of topics: SharedBytes, _ scope: RequestScope) {
        let (context, shard) = (scope.context, scope.shard)
        let names = Set((topics.utf8 ?? "").split(separator: ",").map { Identifier(String($0)) })
        let collector = ResultCollector<[JSONValue]>(count: shard.peers.count) { lists in
            let text = JSONValue.array(lists.flatMap(\.self)).text()
            var response = DescribeLogDirsResponse()
            response.unknownTaggedFields = [
                RawTaggedField(tag: remoteLogsTag, data: SharedBytes(utf8: text))
            ]
            context.respond(response)
        }
        let bound = LoopBound(collector, on: shard.context.loop)
        for (index, peer) in shard.peers.enumerated() {
            peer.run { shard in
                let statuses = remoteLogs(of: names, in: shard)
                bound.run { $0.record(index, statuses) }
            }
        }
    }

    private static func remoteLogs(of topics: Set<Identifier>, in shard: Shard) -> [JSONValue] {
        let now = shard.context.loop.wallTime
        let selected = shard.replicaManager.partitions.values.filter {
            topics.isEmpty || topics.contains($0.name.topic)
        }.sorted { $0.name < $1.name }
        guard let remoteLogs = shard.replicaManager.remoteLogs else {
            return selected.filter { $0.settings.tiering != nil }.map(unconfiguredReplica)
        }
        return selected.compactMap { partition in
            guard let status = remoteLogs.status(of: partition) else { return nil }
            let failures = [
                ("upload", status.copyFailure), ("read", status.readFailure),
                ("delete", status.deleteFailure), ("lead", status.leaderStartFailure),
                ("restore", status.producerRestoreFailure),
            ]
            let errors = failures.compactMap { operation, failure -> JSONValue? in
                guard let failure else { return nil }
                return [
                    "operation": operation, "cause": name(of: failure.cause),
                    "message": failure.description, "ageMs": (now - failure.time).inMilliseconds,
                ]
            }
            return [
                "topic": partition.name.topic, "partition": partition.name.partition,
                "isMetadataLoaded": status.isMetadataLoaded, "localSize": partition.log.size,
                "remoteSize": status.remoteBytes, "remoteSegments": status.remoteSegments,
                "uploadLagBytes": status.copyLagBytes, "uploadLagSegments": status.copyLagSegments,
                "errors": errors,
            ]
        }
    }

    /// Describes a leader or a follower of a tiered partition on a broker that has no tiered storage.
    private static func unconfiguredReplica(_ partition: Partition) -> JSONValue {
        let error: JSONValue = [
            "operation": "configure", "cause": "not-configured", "ageMs": 0,
            "message": "The broker's settings do not enable tiered storage.",
        ]
        return [
            "topic": partition.name.topic, "partition": partition.name.partition,
            "localSize": partition.log.size, "errors": [error],
        ]
    }

    private static func name(of cause: RemoteLogFailure.Cause) -> String {
        switch cause {
        case .store(.noSuchKey): "missing-object"
        case .store(.noSuchBucket): "missing-bucket"
        case .store(.accessDenied): "access-denied"
        case .store(.missingCredentials): "missing-credentials"
        case .store(.unavailable), .store(.tooManyRequests): "unavailable"
        case .store(.alreadyExists), .store(.rejected): "rejected"
        case .store(.unreadableContent), .localLog: "local-log"
        case .corrupt: "corrupt-object"
        case .encryption: "encryption"
        case .foreignBucket: "foreign-bucket"
        case .metadata: "metadata"
        }
    }
}

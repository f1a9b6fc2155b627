internal import Bytes
internal import Configuration
internal import Controller
internal import Coordinators
internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Synchronization
internal import WireMessages

/// The handler for AlterReplicaLogDirs (v1 and v2), which moves replicas between the log directories of this broker
/// (KIP-113). It responds when the moves have started. DescribeLogDirs reports their progress.
///
/// For a replica that this broker does not host yet the request returns an error, and the broker records the directory
/// in which to create it. A cordoned directory is rejected with INVALID_REPLICA_ASSIGNMENT (KIP-1066).
enum AlterReplicaLogDirsHandler {
    private struct ReplicaMove: Sendable {
        let name: TopicPartition
        let target: LogDirectoryHandle?
        /// The reason why the target directory accepts no replica, or nil if the directory is usable.
        let targetError: ErrorCode?

        /// The error that rejects the move regardless of the replica's state, or nil.
        ///
        /// As in Kafka, the move is rejected if the topic name does not fit into the directory name of the future log.
        /// Kafka reads the partition from that name when it resumes a move.
        var requestError: ErrorCode? {
            LogDirectoryName.isShortened(name) ? .invalidTopicException : targetError
        }
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: AlterReplicaLogDirsRequest = try scope.request()
        let (context, shard) = (scope.context, scope.shard)
        var items: [(key: PartitionKey?, move: ReplicaMove)] = []
        let cordoned = shard.context.brokerSettings.cordonedLogDirs
        for directory in request.dirs {
            let target = shard.replicaManager.storage.directories.first {
                shard.context.node.world.absolutePath($0.path) == directory.path
            }
            let targetError: ErrorCode? =
                switch target {
                case nil: .logDirNotFound
                case let target? where target.isOffline: .kafkaStorageError
                case let target? where cordoned.contains(target.path): .invalidReplicaAssignment
                case _?: nil
                }
            for topic in directory.topics {
                let id = shard.context.image.topicID(named: topic.name)
                for partition in topic.partitions {
                    let move = ReplicaMove(
                        name: TopicPartition(topic.name, partition), target: target,
                        targetError: targetError)
                    items.append((id.map { PartitionKey($0, partition) }, move))
                }
            }
        }
        // As in Kafka, the last directory counts for a partition that the request lists twice.
        let moves = items.lastOfEach(\.move.name)
        for (key, move) in moves where key == nil && move.requestError == nil {
            setPreferredLogDirectory(move, in: shard.replicaManager.storage)
        }
        let results = Mutex(
            moves.map { ($0.move.name, $0.move.requestError ?? .unknownTopicOrPartition) })
        let keys = moves.map { $0.move.requestError == nil ? $0.key : nil }
        PartitionQuery.run(on: shard.replicaManager, keys) { replicaManager, key, position in
            let move = moves[position].move
            let error = replicaManager.move(key, to: move.target)
            if error == .replicaNotAvailable {
                setPreferredLogDirectory(move, in: replicaManager.storage)
            }
            results.withLock { $0[position].1 = error }
        } finish: {
            context.respond(response(results.withLock { $0 }))
        }
    }

    private static func setPreferredLogDirectory(_ move: ReplicaMove, in storage: BrokerStorage) {
        guard let target = move.target,
            TopicNameValidator.validationError(in: move.name.topic) == nil
        else { return }
        storage.setPreferredLogDirectory(target, for: move.name)
    }

    private static func response(
        _ results: [(name: TopicPartition, error: ErrorCode)]
    ) -> AlterReplicaLogDirsResponse {
        let topics = results.map {
            AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult(
                topicName: $0.name.topic,
                partitions: [.init(partitionIndex: $0.name.partition, errorCode: $0.error)])
        }
        return AlterReplicaLogDirsResponse(
            results: topics.partitionMap(\.topicName, \.partitions, \.partitionIndex))
    }
}

extension ReplicaManager {
    /// Starts moving a replica that this shard owns to the log directory `target`.
    fileprivate func move(_ key: PartitionKey, to target: LogDirectoryHandle?) -> ErrorCode {
        // The directory can fail while the request is passed to this shard.
        guard let target, !target.isOffline else { return .kafkaStorageError }
        guard let partition = partitions[key] else { return .replicaNotAvailable }
        guard !partition.isOffline else { return .kafkaStorageError }
        // A full directory is a valid target only if the replica is already in it.
        guard !target.isFull || target === partition.directory else { return .kafkaStorageError }
        partition.move(to: target)
        return .none
    }
}

internal import Bytes
internal import Configuration
internal import Health
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for DescribeLogDirs (v1 to v5), which returns this broker's log directories and their replicas
/// (KIP-113).
///
/// - v4: returns the total and usable bytes of each directory (KIP-827).
/// - v5: returns whether a directory is cordoned (KIP-1066).
enum DescribeLogDirsHandler {
    typealias Directory = DescribeLogDirsResponse.DescribeLogDirsResult

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeLogDirsRequest = try scope.request()
        let (context, shard) = (scope.context, scope.shard)
        let requested = request.topics.map { topics in
            Set(
                topics.flatMap { topic in topic.partitions.map { TopicPartition(topic.topic, $0) } }
            )
        }
        let storage = shard.replicaManager.storage
        let cordoned =
            shard.context.image.metadataVersion.hasCordonedDirectories
            ? shard.context.brokerSettings.cordonedLogDirs : CordonedLogDirs()
        var replicas: [ReplicaSize] = []
        let (node, loop) = (shard.context.node, shard.context.loop)
        let sizesAndSpaces = ResultCollector<Bool>(count: 2) { _ in
            var response = DescribeLogDirsResponse()
            response.results = storage.directories.map { directory in
                let space = node.health.directory(at: directory.path, now: loop.now).bytes
                var result = result(
                    of: directory, space, replicas.filter { $0.path == directory.path })
                result.logDir = node.world.absolutePath(directory.path)
                result.isCordoned = result.errorCode == .none && cordoned.contains(directory.path)
                return result
            }
            context.respond(response)
        }
        let collector = ResultCollector<[ReplicaSize]>(count: shard.peers.count) { lists in
            replicas = sorted(lists.flatMap(\.self))
            sizesAndSpaces.record(0, true)
        }
        let bound = LoopBound(collector, on: shard.context.loop)
        for (index, peer) in shard.peers.enumerated() {
            peer.run { shard in
                let sizes = shard.replicaManager.replicaSizes(of: requested)
                bound.run { $0.record(index, sizes) }
            }
        }
        DiskSpaceMonitor.refresh(storage.directories, of: node, on: loop) {
            sizesAndSpaces.record(1, true)
        }
    }

    /// Sorts by topic, partition and role. Grouping first avoids a comparison of topic names for each pair of replicas.
    private static func sorted(_ replicas: [ReplicaSize]) -> [ReplicaSize] {
        let byTopic = Dictionary(grouping: replicas.indices) { replicas[$0].name.topic }
        let order = replicas.map(\.orderInTopic)
        return byTopic.sorted { $0.key < $1.key }.flatMap { _, indices in
            indices.sorted { order[$0] < order[$1] }.map { replicas[$0] }
        }
    }

    private static func result(
        of directory: LogDirectoryHandle, _ space: Capacity?, _ replicas: [ReplicaSize]
    ) -> Directory {
        guard !directory.isOffline else {
            return Directory(errorCode: .kafkaStorageError, logDir: directory.path)
        }
        var result = Directory(
            logDir: directory.path, totalBytes: space?.total ?? -1, usableBytes: space?.free ?? -1)
        for replica in replicas {
            if result.topics.last?.name != replica.name.topic {
                result.topics.append(.init(name: replica.name.topic))
            }
            let partition = DescribeLogDirsResponse.DescribeLogDirsPartition(
                partitionIndex: replica.name.partition, partitionSize: replica.size,
                offsetLag: replica.lag, isFutureKey: replica.isFuture)
            result.topics[result.topics.count - 1].partitions.append(partition)
        }
        return result
    }
}

/// The size and lag of one replica in one log directory.
struct ReplicaSize: Sendable {
    let name: TopicPartition
    /// The path of the log directory.
    let path: String
    let size: Int64
    /// For a current replica, the number of offsets by which its log end offset trails the high watermark. For a future
    /// replica, the number by which it trails the current replica.
    let lag: Int64
    var isFuture = false

    var orderInTopic: (Int32, Int) { (name.partition, isFuture ? 1 : 0) }
}

extension ReplicaManager {
    /// Returns the sizes of this shard's online replicas, limited to `requested` unless that is nil.
    func replicaSizes(of requested: Set<TopicPartition>?) -> [ReplicaSize] {
        var sizes: [ReplicaSize] = []
        var candidates = partitionsInOrder
        if let requested, requested.count < candidates.count {
            candidates = requested.flatMap(replicas(named:))
        }
        for partition in candidates where !partition.isOffline {
            guard requested?.contains(partition.name) != false else { continue }
            let lag = max(0, partition.highWatermark - partition.log.logEndOffset)
            sizes.append(
                ReplicaSize(
                    name: partition.name, path: partition.directory.path, size: partition.log.size,
                    lag: lag))
            guard let future = partition.future, future.directory !== partition.directory else {
                continue
            }
            sizes.append(
                ReplicaSize(
                    name: partition.name, path: future.directory.path, size: future.log.size,
                    lag: future.lag, isFuture: true))
        }
        return sizes
    }
}

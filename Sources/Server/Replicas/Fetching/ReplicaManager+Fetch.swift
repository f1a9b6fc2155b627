internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

extension ReplicaManager {
    /// Reads the partitions of a fetch that this shard owns.
    func read(
        _ parts: [ResolvedFetchPartition], for reader: FetchClient, limit: Int, isFirstRead: Bool
    ) -> [(Int, FetchPartitionResult)] {
        context.metrics.fetchPartitionsRead.add(Int64(parts.count))
        resetCopyAllowance()
        remoteLogs?.beginFetch()
        defer { remoteLogs?.endFetch() }
        var remainingBytes = limit
        var isEmpty = true
        var results: [(Int, FetchPartitionResult)] = []
        results.reserveCapacity(parts.count)
        for part in parts {
            guard let partition = partitions[part.key] else {
                results.append((part.index, missingPartitionResult(of: part.key)))
                continue
            }
            var result = partition.read(
                part.target, for: reader, limit: max(remainingBytes, 0),
                allowsOversizedBatch: isEmpty,
                isFirstRead: isFirstRead)
            result.caughtUpState = partition.caughtUpState(
                after: result, to: part.target, of: reader)
            if !result.records.isEmpty { isEmpty = false }
            if result.isFailure {
                context.metrics.fetchFailed(topic: partition.name.topic)
                if !reader.isFollower {
                    partition.readFailed(result.error, at: part.target.fetchOffset)
                }
            }
            remainingBytes -= result.recordBytes
            results.append((part.index, result))
        }
        return results
    }

    /// Registers a watch for a fetch that waits for records. The watch fires as soon as a partition has changed since
    /// its result in `seen` was read.
    func watch(
        _ parts: [ResolvedFetchPartition], past seen: [FetchPartitionResult],
        for reader: FetchClient,
        _ operation: LoopBound<any FetchWatchListener>, round: Int
    ) -> LoopBound<FetchWatch> {
        let watch = FetchWatch(operation: operation, round: round, isFollower: reader.isFollower)
        for part in parts {
            guard let partition = partitions[part.key],
                partition.canServe(reader),
                partition.readableEnd(for: reader) == seen[part.index].readableEnd
                    || partition.isRemoteReadPending(for: seen[part.index]),
                !part.target.needsHighWatermark(partition.highWatermark)
            else {
                watch.fire()
                break
            }
            if part.target.knownHighWatermark != Offset(.max) { watch.firesOnHighWatermark = true }
            partition.fetchWatches.add(watch)
        }
        return LoopBound(watch, on: context.loop)
    }
}

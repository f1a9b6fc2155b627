internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

extension ReplicaManager {
    /// Reads the parts of a fetch that belong to this shard.
    func read(
        _ parts: [FetchPart], for reader: FetchReader, limit: Int, isArrival: Bool
    ) -> [(Int, FetchAnswer)] {
        context.metrics.fetchPartitionsRead.add(Int64(parts.count))
        resetCopyAllowance()
        var room = limit
        var isEmpty = true
        var results: [(Int, FetchAnswer)] = []
        results.reserveCapacity(parts.count)
        for part in parts {
            guard let partition = partitions[part.key] else {
                results.append((part.index, absence(of: part.key)))
                continue
            }
            var answer = partition.read(
                part.target, for: reader, limit: max(room, 0), takesOversized: isEmpty,
                isArrival: isArrival)
            answer.settled = partition.settled(after: answer, to: part.target, of: reader)
            if !answer.records.isEmpty { isEmpty = false }
            if answer.isFailure { context.metrics.fetchFailed(topic: partition.name.topic) }
            room -= answer.recordBytes
            results.append((part.index, answer))
        }
        return results
    }

    /// Parks a fetch. The watch fires on the first change after the results in `seen`, or immediately if one has
    /// occurred.
    func watch(
        _ parts: [FetchPart], past seen: [FetchAnswer], for reader: FetchReader,
        _ operation: LoopBound<any FetchWatchListener>, round: Int
    ) -> LoopBound<FetchWatch> {
        let watch = FetchWatch(operation: operation, round: round, isFollower: reader.isFollower)
        for part in parts {
            guard let partition = partitions[part.key],
                partition.serves(reader),
                partition.readableEnd(for: reader) == seen[part.index].readableEnd,
                !part.target.lacks(partition.highWatermark)
            else {
                watch.fire()
                break
            }
            if part.target.knownHighWatermark != Offset(.max) { watch.heedsHighWatermark = true }
            partition.fetchWatches.add(watch)
        }
        return LoopBound(watch, on: context.loop)
    }
}

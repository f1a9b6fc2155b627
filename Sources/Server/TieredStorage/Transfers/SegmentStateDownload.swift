internal import Bytes
internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import ProducerState
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// One attempt to download the leader epochs and the producer state at the end of a remote segment, and to apply them
/// to a replica. Confined to the partition's loop.
struct SegmentStateDownload {
    let segment: RemoteSegmentMetadata
    let partition: Partition
    let service: RemoteLogService
    /// Returns false once the replica's role or leader epoch has changed.
    let isWanted: () -> Bool
    /// Called once. It receives nil unless the attempt has failed.
    let completion: (RemoteLogFailure?) -> Void

    private var context: ShardContext { partition.context }

    /// Empties the local log, and restarts it at the end of the segment. `start` becomes the log start offset.
    func restartLog(startingAt start: Offset) {
        downloadState { state, _ in
            changeLog { () throws(LogError) in
                try partition.restartLog(
                    from: state, at: segment.offsets.upperBound, leaderStart: start)
            }
        }
    }

    /// Restores the producer state of the local log, which begins inside the segment or directly after it.
    func restoreProducers() {
        downloadState { state, manifest in
            service.storage.readIndex(
                .transaction, of: manifest,
                completion: step { (index: SharedBytes) in
                    restoreProducers(from: state, transactionIndex: index)
                })
        }
    }

    private func restoreProducers(from state: LogContinuation, transactionIndex: SharedBytes) {
        let aborted: [AbortedTransaction]
        do throws(DecodeError) {
            aborted = try segment.abortedTransactions(in: transactionIndex)
        } catch {
            return reportCorruption("its transaction index has \(error)")
        }
        changeLog { () throws(LogError) in
            try partition.restoreProducers(from: state, aborted: aborted)
        }
    }

    private func downloadState(then next: @escaping (LogContinuation, SegmentManifest) -> Void) {
        let name = RemotePartitionName(topic: partition.name.topic, key: partition.key)
        let storage = service.storage
        storage.readManifest(
            of: name.objects(of: segment),
            completion: step { (manifest: SegmentManifest) in
                storage.readIndex(
                    .leaderEpoch, of: manifest,
                    completion: step { (epochs: SharedBytes) in
                        storage.readIndex(
                            .producerSnapshot, of: manifest,
                            completion: step { (producers: SharedBytes) in
                                decode(epochs: epochs, producers: producers) { next($0, manifest) }
                            })
                    })
            })
    }

    /// Returns a completion that continues with `next` on the loop, unless the download failed or is no longer wanted.
    private func step<Value: Sendable>(_ next: @escaping (Value) -> Void)
        -> RemoteStorageManager.Completion<Value>
    {
        context.callback { (result: Result<Value, RemoteStorageError>) in
            switch result {
            case .failure(let error): completion(RemoteLogFailure(error))
            case .success(let value): if isWanted() { next(value) } else { completion(nil) }
            }
        }
    }

    private func decode(
        epochs: SharedBytes, producers: SharedBytes, then next: (LogContinuation) -> Void
    ) {
        let state: LogContinuation
        do throws(LogError) {
            state = try LogContinuation(
                at: segment.offsets.upperBound, leaderEpochs: epochs, producerSnapshot: producers,
                producerExpiration: partition.log.configuration.producerExpiration,
                now: context.loop.wallTime)
        } catch {
            return reportCorruption("\(error)")
        }
        guard state.lastEpoch == segment.lastEpoch else {
            return reportCorruption("its leader epochs contradict its metadata.")
        }
        next(state)
    }

    private func reportCorruption(_ reason: String) {
        let offset = segment.offsets.upperBound.rawValue
        let message = "The remote segment that ends before offset \(offset) is corrupt: \(reason)"
        completion(RemoteLogFailure(.corrupt, message))
    }

    private func changeLog(_ change: () throws(LogError) -> Void) {
        do throws(LogError) {
            try change()
            completion(nil)
        } catch {
            partition.storageFailed(error)
            completion(RemoteLogFailure(.localLog, "\(error)"))
        }
    }
}

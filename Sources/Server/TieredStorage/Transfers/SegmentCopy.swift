internal import Bytes
internal import Configuration
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
public import RemoteStorage
internal import Replicas
internal import ServerCore
internal import Telemetry

/// One attempt of a leader to upload a segment. The attempt waits for the copy quota, writes the start of the upload to
/// the remote log metadata, uploads the objects, and writes the end of the upload to that metadata. Each attempt has a
/// new segment ID. Confined to the partition's event loop.
final class SegmentCopy {
    private typealias UploadResult = Result<UploadedSegment, RemoteStorageError>

    private static let quotaSetting = "remote.log.manager.copy.max.bytes.per.second"
    private static let quotaCheckInterval = Duration.seconds(1)
    private static let customMetadataSetting = "remote.log.metadata.custom.metadata.max.bytes"

    private let metadata: RemoteSegmentMetadata
    private let source: SegmentUploadSource
    private let partition: Partition
    private let service: RemoteLogService
    private let isWanted: () -> Bool
    private let completion: (RemoteLogFailure?) -> Void
    /// The callback that reports progress. It is called when the segment's upload starts, and repeatedly while the
    /// upload waits for the copy quota.
    var progressed: () -> Void = {}
    private var context: ShardContext { partition.context }
    private var name: RemotePartitionName {
        RemotePartitionName(topic: partition.name.topic, key: partition.key)
    }

    /// - Parameters:
    ///   - isWanted: Returns false once the leader epoch has ended. The log may then have been truncated.
    ///   - completion: Called once. It receives nil if the copy has finished or is no longer wanted.
    init(
        _ metadata: RemoteSegmentMetadata, from source: SegmentUploadSource,
        of partition: Partition,
        service: RemoteLogService, isWanted: @escaping () -> Bool,
        completion: @escaping (RemoteLogFailure?) -> Void
    ) {
        (self.metadata, self.source, self.partition) = (metadata, source, partition)
        (self.service, self.isWanted, self.completion) = (service, isWanted, completion)
    }

    func start() {
        let time = context.throttle(
            Int(metadata.size), by: service.copyQuota, rate: Self.quotaSetting)
        wait(until: time, atRate: context.brokerSettings.int(Self.quotaSetting))
    }

    /// Waits for the copy quota. A change of the quota or of the leader ends the wait early.
    private func wait(until time: Instant, atRate rate: Int) {
        progressed()
        guard isWanted() else { return completion(nil) }
        guard time > context.loop.now, context.brokerSettings.int(Self.quotaSetting) == rate else {
            return openFile()
        }
        context.loop.scheduleTimer(at: min(time, context.loop.now + Self.quotaCheckInterval)) {
            self.wait(until: time, atRate: rate)
        }
    }

    /// Opens the segment file on the directory's background thread.
    private func openFile() {
        let resume = context.callback { [self] (result: Result<any File, FileError>) in
            guard isWanted() else { return completion(nil) }
            switch result {
            case .failure(let error): completion(RemoteLogFailure(.localLog, "\(error)"))
            case .success(let file): recordStart(of: file)
            }
        }
        let (fileSystem, path) = (context.node.world.fileSystem, source.path)
        partition.directory.background.perform {
            resume(Result { () throws(FileError) in try fileSystem.open(path, .read) })
        }
    }

    private func recordStart(of file: any File) {
        service.metadata.append([.added(metadata)], of: name, in: context) { [self] failure in
            guard failure == nil, isWanted() else { return completion(failure) }
            let resume = context.callback(uploaded)
            service.storage.upload(upload(of: file), completion: resume)
        }
    }

    private func upload(of file: any File) -> SegmentUpload {
        var indexes: [RemoteIndexKind: SegmentUpload.Source] = [
            .producerSnapshot: .bytes(source.producerSnapshot),
            .leaderEpoch: .bytes(source.leaderEpochs),
        ]
        if metadata.hasTransactionIndex { indexes[.transaction] = .bytes(source.transactionIndex) }
        let summary = SegmentUpload.Summary(
            endOffset: metadata.endOffset, maxTimestamp: metadata.maxTimestamp,
            brokerID: context.nodeID.rawValue, eventTime: context.loop.wallTime,
            leaderEpochs: metadata.leaderEpochs.map {
                SegmentUpload.Epoch(epoch: $0.epoch, startOffset: $0.startOffset)
            })
        var upload = SegmentUpload(
            name: name.name(of: metadata), summary: summary,
            log: .file(file, size: Int(metadata.size)), indexes: indexes)
        upload.indexInterval = partition.log.configuration.indexIntervalBytes
        upload.headerCheck = source.spanVerifier
        // If the upload finds a corrupt batch in the local segment, report the batch to the log scrubber. A later
        // upload attempt can then upload the repaired segment.
        upload.onCorruption = context.callback { [self] (offset: Offset) in
            guard isWanted() else { return }
            partition.replicaManager.corruptionListener?.reportCorruption(
                in: partition.key, offset..<offset.next)
        }
        return upload
    }

    private func uploaded(_ result: UploadResult) {
        guard isWanted() else { return abandon(nil) }
        switch result {
        case .failure(let error): abandon(RemoteLogFailure(error))
        case .success(let uploaded):
            let size = uploaded.customMetadata?.count ?? 0
            guard size <= context.brokerSettings.int(Self.customMetadataSetting) else {
                let message =
                    "The custom metadata has \(size) bytes. Raise \(Self.customMetadataSetting)."
                return abandon(RemoteLogFailure(.metadata, message))
            }
            // Check the owner again, because the store may have been replaced during the upload.
            service.ownership.confirm(mayClaim: false, in: context) { [self] failure in
                guard failure == nil, isWanted() else { return abandon(failure) }
                recordEnd(customMetadata: uploaded.customMetadata)
            }
        }
    }

    private func recordEnd(customMetadata: SharedBytes?) {
        let change = RemoteLogEvent.Change.updated(
            id: metadata.id, state: .copyFinished, customMetadata: customMetadata)
        service.metadata.append([change], of: name, in: context) { [self] failure in
            // After a failure, the metadata record may still be committed, so the objects must be kept.
            guard failure == nil else { return completion(failure) }
            guard service.metadata[partition.key]?.state(of: metadata.id) == .copyFinished else {
                // The segment was deleted during the upload, possibly before its objects existed.
                return abandon(nil)
            }
            completion(nil)
        }
    }

    /// Deletes the objects of a copy that can never finish. A leader later deletes the copy's metadata, and then
    /// deletes the objects again.
    private func abandon(_ failure: RemoteLogFailure?) {
        let resume = context.callback { [self] (result: Result<Void, RemoteStorageError>) in
            if case .failure(let error) = result {
                context.node.log.debug(
                    "remoteCopyCleanupFailed", ["partition": partition.name, "cause": error])
            }
            completion(failure)
        }
        service.storage.delete(name.objects(of: metadata), completion: resume)
    }
}

extension SpanVerifier: BatchHeaderCheck {}

internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// Reports the records that a log has lost with its segment files, and retries their repair until another replica
/// supplies them, an operator accepts the loss, or the log start offset passes them (decision 0221).
extension LogScrubber {
    /// The state of the reports and repairs of one partition's missing records.
    struct MissingRecordsWatch {
        var reported: [MissingRecords] = []
        var retryCount = 0
        var nextRetry: Instant
        /// The paths of the accept-loss files that match no missing records and have been logged.
        var ignoredFiles: Set<String> = []
        var isListingFiles = false
    }

    private static let missingRecordsCheckInterval = Duration.seconds(1)
    private static let missingRecordsBackoffMax = Duration.seconds(60)

    /// Reports the partition's missing records and starts their repair. Does nothing if no records are missing.
    func watchMissingRecords(of key: PartitionKey) {
        if missingRecordsWatches[key] == nil {
            guard replicaManager.partitions[key]?.log.missingRecords.isEmpty == false else {
                return
            }
            missingRecordsWatches[key] = MissingRecordsWatch(nextRetry: context.loop.now)
            scheduleMissingRecordsCheck(of: key)
        }
        checkMissingRecords(of: key)
    }

    private func scheduleMissingRecordsCheck(of key: PartitionKey) {
        context.loop.scheduleTimer(at: context.loop.now + Self.missingRecordsCheckInterval) {
            [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.checkMissingRecords(of: key)
            guard self.missingRecordsWatches[key]?.reported.isEmpty == false else {
                self.missingRecordsWatches[key] = nil
                return
            }
            self.reportIgnoredAcceptLossFiles(of: key)
            self.scheduleMissingRecordsCheck(of: key)
        }
    }

    /// Logs a warning, once for each file, about the accept-loss files whose offsets match no missing records.
    private func reportIgnoredAcceptLossFiles(of key: PartitionKey) {
        guard let watch = missingRecordsWatches[key], !watch.isListingFiles,
            let partition = replicaManager.partitions[key], !partition.isOffline,
            let fileName = watch.reported.first?.acceptancePath.split(separator: "/").last
        else { return }
        missingRecordsWatches[key]?.isListingFiles = true
        let prefix = String(fileName.prefix { !$0.isNumber })
        let expected = watch.reported.map(\.acceptancePath)
        let (directory, name) = (partition.log.directory, partition.name)
        let (bound, fileSystem) = (LoopBound(self, on: context.loop), context.node.world.fileSystem)
        partition.directory.background.perform {
            let listing = Result { () throws(FileError) in try fileSystem.list(directory) }
            bound.post { scrubber in
                scrubber.missingRecordsWatches[key]?.isListingFiles = false
                // The next check repeats a failed listing. The log's own reads and writes report a failed disk.
                guard case .success(let entries) = listing, !scrubber.context.isClosed,
                    let logged = scrubber.missingRecordsWatches[key]?.ignoredFiles
                else { return }
                let ignored = entries.filter { $0.name.hasPrefix(prefix) }
                    .map { "\(directory)/\($0.name)" }.filter { !expected.contains($0) }
                scrubber.missingRecordsWatches[key]?.ignoredFiles = Set(ignored)
                for path in ignored where !logged.contains(path) {
                    scrubber.context.node.log.acceptLossFileIgnored(path, of: name, valid: expected)
                }
            }
        }
    }

    private func checkMissingRecords(of key: PartitionKey) {
        guard var watch = missingRecordsWatches[key] else { return }
        let partition = replicaManager.partitions[key]
        let missing = partition?.log.missingRecords ?? []
        if missing != watch.reported { report(missing, insteadOf: watch.reported, of: key) }
        watch.reported = missing
        let isRetryDue = context.loop.now >= watch.nextRetry
        if isRetryDue {
            let backoff = Self.missingRecordsCheckInterval.doubled(
                watch.retryCount, upTo: Self.missingRecordsBackoffMax)
            (watch.nextRetry, watch.retryCount) = (context.loop.now + backoff, watch.retryCount + 1)
        }
        missingRecordsWatches[key] = watch
        guard let partition, partition.role != .idle else { return }
        for offsets in missing.map(\.offsets) {
            let known = partition.corruptRanges.filter { offsets.contains($0.from) }
            guard known.allSatisfy(\.isUnrepaired),
                known.isEmpty || isRetryDue && partition.assigned.replicas.count > 1
                    || partition.log.isLossAccepted(at: offsets.lowerBound)
            else { continue }
            let start = max(offsets.lowerBound, partition.log.logStartOffset)
            scheduleUrgentCheck(at: key, start..<offsets.upperBound)
        }
    }

    private func report(
        _ missing: [MissingRecords], insteadOf previous: [MissingRecords], of key: PartitionKey
    ) {
        let partition = replicaManager.partitions[key]
        for start in previous.filter({ !missing.contains($0) }).map(\.offsets.lowerBound) {
            corruptSegments.remove(SegmentKey(key: key, baseOffset: start))
            partition?.removeCorruptRange(at: start)
        }
        metrics.setCorruptSegments(corruptSegments.count)
        context.node.setAside.setUnrepaired(missing, of: key, named: partition?.name)
        guard let partition else { return }
        for records in missing where !previous.contains(records) {
            context.node.log.recordsMissing(records, of: partition.name)
        }
    }
}

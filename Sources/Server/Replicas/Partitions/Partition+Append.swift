internal import Bytes
internal import LogDirectories
internal import LogManager
internal import LogStorage
package import Model
internal import Ports
internal import ProducerState
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

extension Partition {
    /// The result of an append.
    package enum AppendOutcome {
        case rejected(ProducePartitionResult)
        /// The records are in the log. They are committed when the high watermark reaches `requiredOffset`.
        case appended(ProducePartitionResult, requiredOffset: Offset)
        /// The batch is too large to decompress on the event loop and must be validated on a background thread.
        case needsBackgroundValidation
        /// A record has a schema ID that this broker does not know. The schema may have been registered just now.
        case needsSchemaRefresh
    }

    /// Validates a producer's records, assigns their offsets and appends them. Does not wait for them to be committed.
    package func append(
        _ part: PartitionProduceRequest, acknowledgement: RequiredAcks, version: Int16
    ) -> AppendOutcome {
        replicaManager.appendWorkBudget.work += AppendWorkBudget.workPerBatch
        guard !isOffline, !directory.isOffline else {
            return .rejected(.failure(replicaManager.offlineReplicaError))
        }
        // Binding `leader` itself would copy the whole state machine for every batch.
        guard let epoch = leader?.leaderEpoch else {
            var outcome = ProducePartitionResult.failure(.notLeaderOrFollower)
            outcome.currentLeader = currentLeader
            return .rejected(outcome)
        }
        if mirror != nil, let outcome = mirrorOutcome(of: part) { return outcome }
        guard hasSpaceAsLeader(isTransactionMarker: part.end != nil) else {
            return .rejected(.failure(.kafkaStorageError, directory.noSpace.description))
        }
        guard part.isFromCoordinator || replicaManager.descriptors.mayOpenFiles() else {
            return .rejected(.failure(.kafkaStorageError, "The broker has too many open files."))
        }
        // Appends are temporarily blocked after a truncation, and while a future log replaces the current log. Reject
        // the batch with a retriable error during that time.
        //
        // An ordinary batch is rejected here only after its request has timed out while waiting for appends to resume.
        // A transaction marker is rejected without waiting.
        guard !areAppendsBlocked else { return .rejected(.failure(.notLeaderOrFollower)) }
        if acknowledgement == .all, leader?.hasEnoughInSync == false, let leader {
            return .rejected(
                .failure(
                    .notEnoughReplicas,
                    "The ISR has size \(leader.inSyncReplicas.count), but acks=all requires "
                        + "\(leader.effectiveMinInSync) (min.insync.replicas)."
                ))
        }
        // Allow the log to keep the batch in its tail only for `acks=all`. With other `acks` settings, the producer
        // does not wait until the batch is durable. Such a batch must be written to the segment file at once, so that
        // it survives a `kill -9`.
        log.tailBudget = acknowledgement == .all ? tailBudget : nil
        defer { log.tailBudget = nil }
        if let end = part.end { return append(end, of: part, epoch: epoch) }
        let validated: ValidatedBatch
        do throws(BatchRejection) {
            if let checked = part.validationResult {
                validated = try checked.get()
            } else {
                let rules = inlineValidationConfig(for: part, version: version)
                validated = try BatchValidator.validate(
                    part.records, rules: rules, now: context.loop.wallTime,
                    schemas: part.isFromCoordinator ? nil : settings.schemas)
                replicaManager.appendWorkBudget.work +=
                    (part.records.count + validated.decompressedBytes)
                    * (validated.isRecompressed ? AppendWorkBudget.recompressionFactor : 1)
            }
        } catch {
            return outcome(of: error, for: part)
        }
        guard
            part.isFromCoordinator || !validated.batch.header.isTransactional
                || part.verification != nil
        else {
            // No coordinator could ever commit or abort this transaction.
            return .rejected(
                .failure(.invalidTxnState, "A transactional batch requires a producer ID."))
        }
        return append(validated.batch, of: part, epoch: epoch)
    }

    /// The memory budget for the log's tail, or nil if this partition must not have a tail.
    ///
    /// A tail is not allowed if the topic acknowledges records before they are durable. Acknowledged records that exist
    /// only in a tail would be lost in a `kill -9`.
    private var tailBudget: TailBudget? { settings.flushBeforeAck ? directory.tailBudget : nil }

    /// Returns the outcome for a batch that failed validation. Two causes lead to a second attempt.
    private func outcome(of error: BatchRejection, for part: PartitionProduceRequest)
        -> AppendOutcome
    {
        // A rejection does not report how much was decompressed.
        let isCompressed = part.weight > part.records.count
        replicaManager.appendWorkBudget.work +=
            isCompressed ? OffloadedValidationQueue.inlineDecompressedBytesMax : part.weight
        if part.validationResult == nil, error.exceedsDecompressionLimit {
            return .needsBackgroundValidation
        }
        if !part.hasRefreshedSchemas, error.hasOnlyUnregisteredSchemas {
            return .needsSchemaRefresh
        }
        context.metrics.recordBatchRejection(error)
        var outcome = ProducePartitionResult(error)
        if error.reportsLogStartOffset { outcome.logStartOffset = log.earliestOffset }
        return .rejected(outcome)
    }

    /// Returns the configuration for validating a partition's records on the event loop, which limits decompression.
    private func inlineValidationConfig(
        for part: PartitionProduceRequest, version: Int16
    ) -> BatchValidationConfig {
        var config = settings.validation(produceVersion: version)
        // A coordinator's batch is uncompressed and must be appended in this loop iteration.
        if !part.isFromCoordinator {
            config.maxDecompressedBytes = min(
                config.maxDecompressedBytes, OffloadedValidationQueue.inlineDecompressedBytesMax,
                context.node.memory.inlineDecompressedBytesMax)
        }
        return config
    }

    /// Appends a transaction marker and notifies the partition's group coordinator in the same loop iteration. The
    /// marker is rejected while that coordinator is loading, because the coordinator would miss it.
    private func append(
        _ end: TransactionMarkerWrite, of part: PartitionProduceRequest, epoch: LeaderEpoch
    ) -> AppendOutcome {
        guard name.topic != InternalTopics.offsets || isCoordinatorActive else {
            return .rejected(.failure(.notLeaderOrFollower))
        }
        // A retried marker must not end the producer's next transaction if that has already begun (KIP-1228).
        if end.isEpochBumped,
            log.producers?.hasOpenTransaction(end.producerID, epoch: end.producerEpoch) == true
        {
            return .rejected(
                .failure(.invalidProducerEpoch, "The marker belongs to an earlier transaction."))
        }
        let bytes = RecordBatchBuilder.endTransaction(
            end.marker, producerID: end.producerID, producerEpoch: end.producerEpoch,
            timestamp: context.loop.wallTime, timestampType: settings.timestampType)
        let batch: RecordBatchView
        do throws(RecordBatchError) {
            batch = try RecordBatchView(bytes, at: 0)
        } catch {
            preconditionFailure("a newly built marker must be valid: \(error)")
        }
        replicaManager.transactionVerifier.invalidate(end.producerID, in: key)
        let appended = append(batch, of: part, epoch: epoch)
        if case .appended(_, let required) = appended {
            coordinator?.transactionEnded(end, requiredOffset: required)
        }
        return appended
    }

    /// True if this partition's coordinator has loaded and accepts requests.
    private var isCoordinatorActive: Bool { coordinator.map { $0.rejection == nil } ?? false }

    /// Appends a validated batch. Rejects a batch from a new producer if the memory limit for producer state is
    /// reached.
    ///
    /// To keep appends fast, this method checks for a new producer in advance only if the batch's sequence number is 0.
    /// If a new producer starts at another sequence number, the log rejects the batch as out of order. This method then
    /// checks the memory limit, and retries the append if the broker can accept the producer.
    ///
    /// - Parameter isProducerAdmitted: True for that retry. The log then allows a new producer to start at any sequence
    ///   number.
    private func append(
        _ batch: RecordBatchView, of part: PartitionProduceRequest, epoch: LeaderEpoch,
        isProducerAdmitted: Bool = false
    ) -> AppendOutcome {
        let origin: AppendOrigin =
            part.isFromCoordinator || part.end != nil ? .coordinator : .client
        if batch.bytes.count > replicaManager.followerMemory.batchBytesMax, origin == .client {
            return .rejected(rejectionOfLargeBatch())
        }
        if batch.header.baseSequence == 0, origin == .client, isFromNewProducer(batch),
            let rejection = rejectionOfNewProducer()
        {
            return .rejected(rejection)
        }
        var batch = batch
        var outcome = ProducePartitionResult()
        do throws(LogError) {
            switch try log.append(
                &batch, epoch: epoch, origin: origin, mustStartAtZero: !isProducerAdmitted,
                now: context.loop.wallTime)
            {
            case .appended(let result):
                outcome.baseOffset = result.firstOffset
                outcome.logAppendTime = result.logAppendTime
                outcome.logStartOffset = result.logStartOffset
                if !log.hasTail {
                    tailBatchHandle = replicaManager.tailBatchCache.insert(
                        batch.bytes, result.firstOffset..<result.lastOffset.next, epoch: epoch)
                }
                appendedAsLeader(bytes: result.bytes, records: Int(batch.header.recordCount))
                return .appended(outcome, requiredOffset: result.lastOffset.next)
            case .duplicate(let earlier):
                outcome.baseOffset = earlier.firstOffset
                // Kafka returns the timestamp of a duplicate even if the topic uses `CreateTime`.
                outcome.logAppendTime = earlier.timestamp
                outcome.logStartOffset = log.earliestOffset
                return .appended(outcome, requiredOffset: earlier.lastOffset.next)
            }
        } catch {
            // Retry the append if the log has rejected the sequence number of an unknown producer. Such a producer may
            // start at any sequence number, because its state may have expired (KIP-360).
            //
            // Do not retry with transaction version 2. In that version, every transaction has its own epoch and must
            // start at sequence 0 (KIP-890).
            guard case .producer(.outOfOrderSequence) = error, !isProducerAdmitted,
                part.verification?.addsPartition != true, isFromNewProducer(batch),
                !followsMissingBatch(batch.header)
            else { return .rejected(handleAppendError(error)) }
            if let rejection = rejectionOfNewProducer() { return .rejected(rejection) }
            return append(batch, of: part, epoch: epoch, isProducerAdmitted: true)
        }
    }

    /// Returns true if this broker has recently rejected the producer's previous batch with a retriable error. Only a
    /// rejection during the broker's current leadership counts.
    ///
    /// After such a rejection, the log must also reject the batch that `header` describes. Otherwise this batch would
    /// be appended before the producer retries the previous batch, and the two batches would be out of order (decision
    /// 0490).
    private func followsMissingBatch(_ header: RecordBatchHeader) -> Bool {
        guard let epochStart = leader?.epochStart else { return false }
        let rejectionKey = replicaManager.rejectionKey(key, header)
        return replicaManager.retriableErrors.followsMissingBatch(
            .init(header), rejectionKey, epochStart: epochStart, now: context.loop.now)
    }

    /// Returns true if appending `batch` would add an entry to the producer table.
    private func isFromNewProducer(_ batch: RecordBatchView) -> Bool {
        batch.hasProducerID && log.producers?.entry(batch.header.producerID) == nil
    }

    private func rejectionOfLargeBatch() -> ProducePartitionResult {
        .failure(
            .messageTooLarge,
            "The broker with the lowest memory limit can replicate batches of at most "
                + "\(replicaManager.followerMemory.batchBytesMax) bytes. Send smaller batches, or raise that limit."
        )
    }

    /// Returns true if the followers have enough memory for the state of one more producer ID. Followers store the same
    /// producer state as the leader, but they may run on brokers that have less memory (docs/design/requests.md).
    private func followersAdmitNewProducer() -> Bool {
        let partitions = replicaManager.partitions
        return replicaManager.followerMemory.admitProducer(at: context.loop.now) {
            partitions.values.reduce(0) { $0 + ($1.log.producers?.count ?? 0) }
        }
    }

    /// Returns a retriable error if the leader or a follower lacks the memory to store the state of a new producer
    /// (docs/design/requests.md). Otherwise returns nil.
    private func rejectionOfNewProducer() -> ProducePartitionResult? {
        let memory = context.node.memory
        guard
            log.producers?.count ?? 0 >= memory.producersMax || memory.isStateMemoryExhausted()
                || !followersAdmitNewProducer()
        else { return nil }
        let message =
            "A broker's memory limit does not allow the state of a new producer. Reuse "
            + "producers, lower producer.id.expiration.ms, or raise the memory limit."
        context.metrics.network.limitReached(.stateMemory)
        context.node.log.write(
            .warn, "newProducerRejected", peer: "memory",
            ["topic": name.topic, "cause": message])
        return .failure(.kafkaStorageError, message)
    }

    func appendedAsLeader(bytes: Int, records: Int) {
        let end = log.logEndOffset
        leader?.appended(upTo: end, now: context.loop.now)
        replicaManager.trackLatencies(of: self)
        context.metrics.recordAppend(topic: name.topic, bytes: bytes, records: records)
        syncIfNeeded()
        fetchWatches.fireFollowers()
        replicaManager.recount(self)
    }

    /// Maps an append error to a produce result. A full disk blocks writes until space is freed, and other storage
    /// errors take the log directory offline. The remaining errors reject only the batch.
    private func handleAppendError(_ error: LogError) -> ProducePartitionResult {
        switch error {
        case .batchTooLarge: return .failure(.recordListTooLarge, error.description)
        case .producer(let fault):
            // The log start offset shows a producer whether retention has removed its state (KIP-360).
            var outcome = ProducePartitionResult.failure(fault.errorCode, error.description)
            outcome.logStartOffset = log.earliestOffset
            return outcome
        case .corruptBatch: return .failure(.corruptMessage, error.description)
        case .file, .partialWrite, .midLogCorruption, .corruptFile, .oldFormat, .topicIDMismatch,
            .missingRecords, .closed:
            storageFailed(error)
            return .failure(.kafkaStorageError, error.description)
        case .offsetOutOfRange, .unexpectedOffset, .staleLeaderEpoch, .unexpectedEpoch:
            preconditionFailure("the leader assigned an invalid offset or epoch: \(error)")
        }
    }

    /// Appends records that this follower fetched from the leader. Throws if they do not continue the log.
    func appendFetched(
        _ records: SharedBytes, epochStarts: [LeaderEpochCache.Entry] = [],
        leaderRemovalEnd: Offset? = nil
    ) throws(LogError) {
        guard !records.isEmpty, !replacement.isSwapping else { return }
        guard hasSpaceAsFollower(for: records) else { throw directory.noSpace }
        defer {
            // If the disk filled up during the append, only the first of several segments may have been written. If the
            // batch that contains the log start offset was not written, the log now ends at that batch's base offset.
            if let follower, log.logEndOffset < follower.logEnd {
                self.follower?.truncated(to: log.logEndOffset)
            } else {
                follower?.appended(upTo: log.logEndOffset)
            }
            replicaManager.recount(self)
            syncIfNeeded()
        }
        log.tailBudget = tailBudget
        defer { log.tailBudget = nil }
        _ = try log.append(
            replicated: records, epochStarts: epochStarts, sourceRemovalEnd: leaderRemovalEnd,
            now: context.loop.wallTime)
        context.metrics.recordReplicationBytesIn(bytes: records.count)
        // No fetch needs waking: consumers wait only for the high watermark, and followers fetch from the leader.
    }
}

extension ProducePartitionResult {
    /// Creates the result for a batch that failed validation, including the per-record errors (KIP-467).
    init(_ error: BatchRejection) {
        self.init()
        self.error = error.errorCode
        message = error.message
        recordErrors = error.recordRejections.map {
            RecordError(batchIndex: Int32($0.index), message: $0.message)
        }
    }
}

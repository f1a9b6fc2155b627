internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Ports

extension WorkerSourceTask {
    private var flushTimeout: Duration { services.worker.config[WorkerSetting.flushTimeout] }

    func commitIfDue(_ task: any SourceTask, isPaused: Bool) throws(ConnectError) {
        let isDue =
            exchange(&services.isCommitRequested, with: false)
            || services.uptime - lastCommit >= commitInterval
        switch boundary {
        case nil:
            try confirmRecords(task)
            if isDue { try storeOffsets(task) }
        case .interval: if isDue || isPaused { try commitTransaction(task) }
        case .poll, .connector: break
        }
    }

    /// Commits what can be committed before the task stops. Failures are only logged: the next run repeats the records.
    ///
    /// - Parameter isBetweenBatches: Whether all records of the last poll were submitted.
    func finish(_ task: any SourceTask, isBetweenBatches: Bool) {
        // The other half of the time is for the commit itself and for the task's own shutdown.
        let timeout = min(flushTimeout, services.worker.config[WorkerSetting.shutdownTimeout] / 2)
        do throws(ConnectError) {
            if boundary == nil {
                do { _ = try producer.waitUntilAcknowledged(for: timeout) } catch {
                    services.warn("flushFailed", error)
                }
                try confirmRecords(task)
                try storeOffsets(task)
            } else if isBetweenBatches, boundary == .interval {
                try commitTransaction(task)
            }
        } catch {
            if error.kind != .interrupted { services.warn("finalCommitFailed", error) }
        }
        // An open transaction would block read_committed consumers until it times out.
        if isTransactionOpen, let error = producer.perform(.abort).wait(for: timeout) ?? .cancelled
        {
            services.warn("transactionAbortFailed", error)
        }
    }

    /// Passes the records that Kafka has stored to `commitRecord`.
    private func confirmRecords(_ task: any SourceTask, wereAborted: Bool = false)
        throws(ConnectError)
    {
        guard unconfirmedRecords != nil else { return }
        for receipt in producer.takeReceipts() {
            guard let record = unconfirmedRecords?.removeValue(forKey: receipt.token) else {
                continue
            }
            try task.commitRecord(record, position: wereAborted ? nil : receipt.position)
        }
    }

    private func offsetsStored(_ task: any SourceTask) throws(ConnectError) {
        services.count(.commits)
        services.record(.commitTime, since: lastCommit)
        do { try task.commit(exchange(&unstoredOffsets, with: [:])) } catch {
            guard error.isRetriable || error.kind == .interrupted else { throw error }
            if error.isRetriable { services.warn("taskCommitFailed", error) }
        }
    }

    // MARK: At least once

    /// Stores the offsets of the acknowledged records. After a timeout, the next commit includes them.
    private func storeOffsets(_ task: any SourceTask) throws(ConnectError) {
        lastCommit = services.uptime
        unstoredOffsets.merge(producer.takeCommittable()) { $1 }
        guard !unstoredOffsets.isEmpty, !control.isAbandoned else { return }
        do { try services.storedOffsets().write(unstoredOffsets, within: flushTimeout) } catch {
            services.count(.commitFailures)
            guard error.isRetriable else { throw error }
            return services.warn("offsetCommitFailed", error)
        }
        try offsetsStored(task)
    }

    // MARK: Exactly once

    /// The number of attempts to have the leader fence earlier tasks, which can fail during a rebalance.
    private static let fencingAttemptsMax = 8

    /// Makes this run the only one that can write for its task (KIP-618).
    func fenceEarlierTasks() throws(ConnectError) {
        let (spec, interruption) = (control.spec, control.interruption)
        for attempt in 1...Self.fencingAttemptsMax {
            let prepared = control.herder.promise(of: RequestError?.self) {
                $0.prepareExactlyOnceTask(spec, then: $1)
            }
            guard let error = try prepared.value("fence earlier tasks", interruption) else { break }
            if attempt == Self.fencingAttemptsMax { throw .failed("fence earlier tasks", error) }
            try services.sleep(for: Duration.milliseconds(100).doubled(attempt, upTo: .seconds(2)))
        }
        try producer.perform(.initialize).check("initialize transactions", interruption)
        try control.herder.promise(of: RequestError?.self) { $0.checkTaskIsCurrent(spec, then: $1) }
            .check("start the task", interruption)
    }

    func beginTransactionIfNeeded() {
        if !exchange(&isTransactionOpen, with: true) { producer.beginTransaction() }
    }

    /// Adds the offsets to the transaction and commits it.
    func commitTransaction(_ task: any SourceTask) throws(ConnectError) {
        lastCommit = services.uptime
        guard isTransactionOpen || !unstoredOffsets.isEmpty else { return }
        let offsets = try services.storedOffsets()
        guard let topic = offsets.primary.topic else {
            preconditionFailure("Only distributed workers use transactions.")
        }
        let entries = try offsets.primary.entries(
            storing: unstoredOffsets, of: services.job.connector)
        beginTransactionIfNeeded()
        producer.submit(entries.map { ProducerRecord(topic: topic, key: $0.key, value: $0.value) })
        try endTransaction(.commit, task)
        services.record(.transactionSize, exchange(&transactionSize, with: 0))
        offsets.copyToSharedStore(unstoredOffsets, within: flushTimeout)
        try confirmRecords(task)
        try offsetsStored(task)
    }

    /// Discards the records of the open transaction. As in Kafka, their offsets are still committed afterwards.
    func abortTransaction(_ task: any SourceTask) throws(ConnectError) {
        guard isTransactionOpen else { return }
        try endTransaction(.abort, task)
        transactionSize = 0
        try confirmRecords(task, wereAborted: true)
    }

    /// Waits for the transaction's records, and then for its end. A stopping task waits until it is abandoned.
    private func endTransaction(_ operation: TransactionOperation, _ task: any SourceTask)
        throws(ConnectError)
    {
        func keepWaiting() throws(ConnectError) {
            if control.isAbandoned { throw .interrupted }
            warnIfStalled()
            try keepAlive(task)
        }
        while try !producer.waitUntilAcknowledged(for: Self.keepAliveInterval) { try keepWaiting() }
        let ended = producer.perform(operation)
        while true {
            guard let outcome = ended.wait(for: Self.keepAliveInterval) else {
                try keepWaiting()
                continue
            }
            guard let error = outcome else { return isTransactionOpen = false }
            services.count(.commitFailures)
            throw .failed("end its transaction", error)
        }
    }
}

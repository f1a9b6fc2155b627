internal import ClientRuntime
internal import Model

/// The producer of a `TopicLog`. A transactional writer performs one write at a time, and must claim access again after
/// any error.
final class TopicWriter {
    private struct Write {
        var unacknowledged: Int
        var failure: ClientError?
        let then: RecordLog.Completion
    }

    private let topic: Identifier
    private let client: ClientConfiguration
    private let runtime: ClientRuntime
    private let transactionalID: Identifier?
    private var producer: ClientDriver?
    /// The incomplete writes, by the token that all their records carry.
    private var writes: [UInt64: Write] = [:]
    private var writeCount: UInt64 = 0
    private var isClosed = false

    init(
        _ topic: Identifier, client: ClientConfiguration, runtime: ClientRuntime,
        transactionalID: Identifier?
    ) {
        (self.topic, self.client, self.runtime, self.transactionalID) = (
            topic, client, runtime, transactionalID
        )
    }

    private func makeProducer() -> ClientDriver {
        var settings = ProducerConfiguration()
        (settings.linger, settings.transactionalID) = (.zero, transactionalID)
        if transactionalID != nil {
            // The transaction of a leader that dies blocks all readers until it is fenced or times out.
            (settings.transactionTimeout, settings.blockMax) = (.seconds(10), .seconds(10))
        }
        let driver = ClientDriver(client, producer: settings, runtime: runtime)
        driver.onDelivery = { [weak self] report in
            let failure: ClientError? =
                if case .failed(let error) = report.outcome { error } else { nil }
            for token in report.tokens { self?.finishRecord(of: token, failure) }
        }
        producer = driver
        return driver
    }

    func claim(then: @escaping RecordLog.Completion) {
        guard transactionalID != nil, producer == nil, !isClosed else { return then(nil) }
        makeProducer().perform(.initialize) { self.finishTransaction($0, then) }
    }

    func write(_ entries: [LogEntry], then: @escaping RecordLog.Completion) {
        guard !entries.isEmpty else { return then(nil) }
        guard !isClosed, transactionalID == nil || producer != nil else { return then(.closed) }
        let producer = producer ?? makeProducer()
        guard transactionalID != nil else { return send(entries, with: producer, then: then) }
        do { try producer.beginTransaction() } catch { return finishTransaction(error, then) }
        send(entries, with: producer) { [self] error in
            guard error == nil else { return finishTransaction(error, then) }
            producer.perform(.commit) { self.finishTransaction($0, then) }
        }
    }

    private func finishTransaction(_ error: ClientError?, _ then: RecordLog.Completion) {
        if error != nil { producer.take()?.close() }
        then(error)
    }

    private func send(
        _ entries: [LogEntry], with producer: ClientDriver, then: @escaping RecordLog.Completion
    ) {
        writeCount += 1
        let token = writeCount
        // The extra count keeps the write incomplete until all its records are sent.
        writes[token] = Write(unacknowledged: 1, then: then)
        do throws(ClientError) {
            for entry in entries {
                let record = ProducerRecord(topic: topic, key: entry.key, value: entry.value)
                guard try producer.send(record, token: token) == .appended else {
                    throw .bufferExhausted(limit: .zero)
                }
                writes[token]?.unacknowledged += 1
            }
            finishRecord(of: token, nil)
        } catch {
            finishRecord(of: token, error)
        }
    }

    private func finishRecord(of token: UInt64, _ failure: ClientError?) {
        guard var write = writes.removeValue(forKey: token) else { return }
        write.unacknowledged -= 1
        write.failure = write.failure ?? failure
        if write.unacknowledged == 0 { write.then(write.failure) } else { writes[token] = write }
    }

    func close() {
        isClosed = true
        producer.take()?.close()
    }
}

internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports

/// The producer's state on the event loop. It passes the entries of a `RecordInbox` to the `LoopProducer`.
final class InboxReader {
    /// The maximum time that a record spends in the inbox while the producer's buffer has space.
    private static let drainInterval = Duration.milliseconds(1)

    private let producer: LoopProducer
    private let inbox: RecordInbox
    private var drainTimer: TimerID?
    /// True while records of the last batch wait for space in the producer's buffer.
    private var isBlocked = false

    init(_ inbox: RecordInbox, producer: LoopProducer) {
        (self.inbox, self.producer) = (inbox, producer)
        producer.onDelivery = { report in
            if case .failed(let error) = report.outcome { inbox.recordFailure(error) }
        }
    }

    /// Passes all entries of the inbox to the producer, unless its buffer is full.
    func drain() {
        guard !isBlocked else { return }
        let loop = producer.loop
        if let timer = drainTimer.take() { loop.cancelTimer(timer) }
        let batch = inbox.take()
        guard !batch.entries.isEmpty else { return }
        for entry in batch.entries {
            switch entry {
            case .operation(let operation): operation(producer)
            case .record(let record): send(record, batch.bytes)
            }
        }
        isBlocked = true
        producer.whenBuffered { [self] in
            isBlocked = false
            drainTimer = loop.scheduleTimer(at: loop.now + Self.drainInterval) { [weak self] in
                self?.drainTimer = nil
                self?.drain()
            }
        }
    }

    private func send(_ staged: RecordInbox.Record, _ bytes: SharedBytes) {
        let record = ProducerRecord(
            topic: staged.topic, partition: staged.partition, key: staged.key.map { bytes[$0] },
            value: staged.value.map { bytes[$0] }, headers: staged.extras?.headers ?? [],
            timestamp: staged.timestamp)
        if let handler = staged.extras?.onDelivery {
            producer.send(record, then: handler)
        } else {
            producer.send(record, token: 0)
        }
    }

    /// Fails all pending records and operations, and closes the connections.
    func close() {
        inbox.close()
        producer.close()
        drain()
    }
}

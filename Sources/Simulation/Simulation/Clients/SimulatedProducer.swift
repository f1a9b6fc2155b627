internal import Bytes
internal import ClientRuntime
public import InvariantChecking
internal import Model
internal import Ports
internal import SimulatedIO

/// A producer that sends numbered records to a topic's partitions in round-robin order and stores each result in the
/// `ProduceConsumeHistory`.
public final class SimulatedProducer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The maximum number of records in flight. The producer sends no more while it is at this limit.
    static let inFlightMax = 200

    private let host: SimulatedClientHost
    private let configuration: ProducerConfiguration
    private let number: Int
    private let topic: Identifier
    private let partitionCount: Int32
    private let history: ProduceConsumeHistory
    private let padding: SharedBytes?
    private let timeline: Timeline
    private var client: LoopProducer?
    private var indices: [Int]
    private var nextPartition: Int32 = 0
    private var inFlight: [UInt64: ProduceConsumeHistory.Value] = [:]
    private var nextToken: UInt64 = 0
    private var isSending = false
    /// Called for each acknowledged record, before the history is updated.
    var acknowledged: (Offset, TopicPartition) -> Void = { _, _ in }

    public init(
        on host: SimulatedClientHost, number: Int, kind: ProducerKind, of workload: Workload,
        timeline: Timeline
    ) {
        self.host = host
        self.number = number
        topic = workload.topic
        partitionCount = workload.partitionCount
        history = workload.history
        padding =
            workload.paddingBytes > 0
            ? SharedBytes(Array(repeating: 0x78, count: workload.paddingBytes)) : nil
        self.timeline = timeline
        indices = Array(repeating: 0, count: Int(partitionCount))
        configuration = kind.configuration
        history.registerProducer(number, kind)
    }

    /// True if no records are in flight.
    public var isIdle: Bool { inFlight.isEmpty }

    /// Starts sending between one and `burstMax` records to the next partition every `interval`.
    public func start(every interval: Duration, burstMax: Int = 1) {
        isSending = true
        host.run { [self] in
            let client = LoopProducer(
                host.configuration, producer: configuration, runtime: host.runtime)
            self.client = client
            client.onDelivery = { [unowned self] in delivered($0) }
            tick(interval, burstMax)
        }
    }

    /// Stops sending new records. Records in flight still complete.
    public func stop() { isSending = false }

    private func tick(_ interval: Duration, _ burstMax: Int) {
        guard isSending, let client else { return }
        if inFlight.count < Self.inFlightMax {
            let count = burstMax > 1 ? host.time.randomInt(1...burstMax) : 1
            for _ in 0..<count { send(to: nextPartition, client) }
            nextPartition = (nextPartition + 1) % partitionCount
        }
        host.runtime.loop.scheduleTimer(at: host.runtime.loop.now + interval) { [weak self] in
            self?.tick(interval, burstMax)
        }
    }

    private func send(to partition: Int32, _ client: LoopProducer) {
        let value = ProduceConsumeHistory.Value(
            producer: number, partition: partition, index: indices[Int(partition)])
        let key =
            history.keyNumber(of: value.index).map { SharedBytes(utf8: "\(number)/\($0)") }
            ?? padding
        let record = ProducerRecord(
            topic: topic, partition: partition, key: key,
            value: SharedBytes(utf8: value.description))
        do throws(ClientError) {
            guard try client.tryAppend(record, token: nextToken) else { return }
            indices[Int(partition)] += 1
            history.recordSent(value)
            inFlight[nextToken] = value
            nextToken += 1
        } catch {
            timeline.add("producer \(number) cannot send \(value): \(error)")
        }
    }

    private func delivered(_ delivery: DeliveryReport) {
        for (index, token) in delivery.tokens.enumerated() {
            guard let value = inFlight.removeValue(forKey: token) else { continue }
            switch delivery.outcome {
            case .written(let base, _):
                let offset = base == .none ? base : base + Int64(index)
                if offset != .none { acknowledged(offset, delivery.partition) }
                history.recordAcknowledged(
                    value, at: offset, of: delivery.partition, now: host.runtime.loop.now)
            case .failed(let error):
                timeline.add("producer \(number): \(value) failed: \(error)")
                history.recordFailure()
            }
        }
    }
}

internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Ports

/// A producer that writes each key of a compacted topic once, and deletes most keys soon afterwards. If a bug makes a
/// deleted key reappear, the key stays visible to the checks, because no later record overwrites it.
final class TombstoneProducer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private static let interval = Duration.milliseconds(100)
    /// The number of other keys that the producer writes between a key's value and that key's tombstone.
    private static let lifetime = 5
    private static let inFlightMax = 200

    private let host: SimulatedClientHost
    private let topic: Identifier
    private var client: LoopProducer?
    private var nextKey = 0
    private var inFlightCount = 0
    private var isSending = true

    init(on host: SimulatedClientHost, topic: Identifier) {
        self.host = host
        self.topic = topic
    }

    var isIdle: Bool { inFlightCount == 0 }

    func start() {
        host.run { [self] in
            client = LoopProducer(
                host.configuration, producer: ProducerKind.idempotent.configuration,
                runtime: host.runtime)
            client?.onDelivery = { [unowned self] in inFlightCount -= $0.tokens.count }
            sendNext()
        }
    }

    func stop() { isSending = false }

    private func sendNext() {
        guard isSending else { return }
        if inFlightCount < Self.inFlightMax {
            // Pad the value to 200 bytes, so that the log rolls a new segment several times per second.
            send(
                nextKey, value: SharedBytes(utf8: String(repeating: "\(nextKey % 10)", count: 200)))
            let old = nextKey - Self.lifetime
            if old >= 0, !old.isMultiple(of: 16) { send(old, value: nil) }
            nextKey += 1
        }
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + Self.interval) { [weak self] in self?.sendNext() }
    }

    private func send(_ key: Int, value: SharedBytes?) {
        let record = ProducerRecord(
            topic: topic, partition: 0, key: SharedBytes(utf8: "\(key)"), value: value)
        do throws(ClientError) {
            if try client?.tryAppend(record, token: 0) == true { inFlightCount += 1 }
        } catch {
            preconditionFailure("an idempotent producer rejected a record: \(error)")
        }
    }
}

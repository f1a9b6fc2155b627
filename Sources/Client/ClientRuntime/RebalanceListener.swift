internal import ClientCore
internal import Model

/// The rebalance events that a `Consumer` has not delivered to the application yet. It is confined to the consumer's
/// event loop.
final class RebalanceListener {
    typealias Completion = (RebalanceEvent?) -> Void

    /// The maximum number of events queued for a slow or absent listener. The oldest event is dropped first.
    private static let eventsMax = 1_000

    private let consumer: LoopConsumer
    private var events: [RebalanceEvent] = []
    private var waiting: Completion?
    /// True if an event has been delivered and the application has not requested the next event yet.
    private var isHandlingEvent = false
    private var isClosed = false

    init(_ consumer: LoopConsumer) {
        self.consumer = consumer
        consumer.onRebalance = { [weak self] event in
            guard let self else { return }
            if events.count == Self.eventsMax { events.removeFirst() }
            events.append(event)
            deliver()
        }
    }

    /// Marks the previous event as handled, and passes the next event to `completion`, or nil once the consumer is
    /// closed.
    func next(_ completion: @escaping Completion) {
        guard !isClosed else { return completion(nil) }
        consumer.setWaitsForRebalanceListener(true)
        if exchange(&isHandlingEvent, with: false) { consumer.finishRebalanceEvent() }
        exchange(&waiting, with: completion)?(nil)
        deliver()
    }

    /// Ends the pending `next`. Rebalances no longer wait for the application.
    func stop() {
        waiting.take()?(nil)
        consumer.setWaitsForRebalanceListener(false)
    }

    func close() {
        isClosed = true
        waiting.take()?(nil)
    }

    private func deliver() {
        guard !events.isEmpty, let completion = waiting.take() else { return }
        isHandlingEvent = true
        completion(events.removeFirst())
    }
}

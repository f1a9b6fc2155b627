/// The kind of time that triggers a punctuation.
public enum PunctuationType: Hashable, Sendable {
    /// The punctuation follows stream time, which is the largest record timestamp that the task has processed.
    case streamTime
    /// The punctuation follows the system clock.
    case wallClock
}

/// A periodic callback of a processor (Kafka's `Cancellable`).
public final class Punctuation {
    let processor: String
    let interval: Int64
    var dueTime: Int64
    /// The function to call, or nil after the punctuation has been cancelled.
    private(set) var callback: ((Int64) throws -> Void)?

    init(
        processor: String, dueTime: Int64, interval: Int64,
        callback: @escaping (Int64) throws -> Void
    ) {
        self.processor = processor
        self.dueTime = dueTime
        self.interval = interval
        self.callback = callback
    }

    /// Cancels the punctuation. The punctuation's own callback may call this method.
    public func cancel() { callback = nil }

    /// Sets the due time to the first scheduled time after `time`, so that missed intervals cause only one call.
    func advance(past time: Int64) {
        let elapsed = time.saturatingSubtract(dueTime)
        dueTime = (time - elapsed % interval).saturatingAdd(interval)
        if dueTime <= time { cancel() }
    }
}

/// A queue of either stream-time or wall-clock punctuations, ordered by due time and then by scheduling order.
final class PunctuationQueue {
    private var punctuations: [Punctuation] = []
    /// The earliest due time, or `Int64.max` if the queue is empty.
    private(set) var nextDueTime = Int64.max

    func add(_ punctuation: Punctuation) {
        // Remove cancelled punctuations, so that the queue stays bounded if a processor reschedules for every record.
        punctuations.removeAll { $0.callback == nil }
        let index = punctuations.firstIndex { $0.dueTime > punctuation.dueTime }
        punctuations.insert(punctuation, at: index ?? punctuations.count)
        nextDueTime = punctuations[0].dueTime
    }

    /// Calls `run` once with each punctuation that is due. Punctuations that `run` adds wait for the next call.
    func runDuePunctuations(at time: Int64, _ run: (Punctuation) throws(StreamsError) -> Void)
        throws(StreamsError)
    {
        let due = Array(punctuations.prefix { $0.dueTime <= time })
        punctuations.removeFirst(due.count)
        nextDueTime = punctuations.first?.dueTime ?? .max
        for punctuation in due where punctuation.callback != nil {
            punctuation.advance(past: time)
            add(punctuation)
            try run(punctuation)
        }
    }

    func removeAll() {
        for punctuation in punctuations { punctuation.cancel() }
        punctuations = []
        nextDueTime = .max
    }
}

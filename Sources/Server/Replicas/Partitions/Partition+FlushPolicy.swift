internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore

/// The state with which a replica applies Kafka's flush policy, which consists of `flush.messages` and `flush.ms`.
///
/// A *flush point* is the end of a batch that has brought the number of records since the previous flush point to
/// `flush.messages`. Kafka's `UnifiedLog` flushes during such an append, so no replica acknowledges that batch or a
/// later batch before the log is durable up to the flush point. Martlet syncs on another thread, and delays the same
/// acknowledgements. Other syncs do not restart the count, so they never postpone a flush point.
struct FlushPolicyState {
    /// An `acks=1` response that waits until the log is durable up to `flushPoint`.
    struct Waiter {
        let flushPoint: Offset
        let produce: DelayedProduce
        let resume: () -> Void
    }

    /// The flush point as of the last call of `Partition.syncIfNeeded`.
    var flushPoint: Offset
    /// The waiting responses, in the order of their flush points.
    var waiters: [Waiter] = []
    /// The `flush.ms` timer, while it is scheduled.
    var timer: (id: TimerID, deadline: Instant)?
}

extension Partition {
    /// The latest flush point.
    var flushPoint: Offset {
        let end = log.logEndOffset
        guard end - flushPolicy.flushPoint < settings.flushMessages else { return end }
        return min(flushPolicy.flushPoint, end)
    }

    /// True if the log is not yet durable up to the latest flush point.
    var awaitsFlush: Bool { log.durableOffset < flushPoint }

    /// Calls `resume` when the log is durable up to the latest flush point, unless `produce` has finished by then.
    func afterFlush(resuming produce: DelayedProduce, _ resume: @escaping () -> Void) {
        flushPolicy.waiters.append(.init(flushPoint: flushPoint, produce: produce, resume: resume))
    }

    func resumeFlushedWaiters() {
        let flushed = Array(flushPolicy.waiters.prefix { $0.flushPoint <= log.durableOffset })
        flushPolicy.waiters.removeFirst(flushed.count)
        for waiter in flushed where !waiter.produce.isDone { waiter.resume() }
    }

    /// Ensures that a sync starts within `flush.ms`. As in Kafka, no acknowledgement waits for that sync.
    func scheduleFlush() {
        guard let interval = settings.flushInterval else { return }
        let deadline = context.loop.now + interval
        if let timer = flushPolicy.timer {
            // The new deadline is earlier only if `flush.ms` has been lowered.
            guard deadline < timer.deadline else { return }
            context.loop.cancelTimer(timer.id)
        }
        let id = context.loop.scheduleTimer(at: deadline) { [weak self] in
            guard let self else { return }
            flushPolicy.timer = nil
            if !isOffline { replicaManager.groupCommit.add(self) }
        }
        flushPolicy.timer = (id, deadline)
    }
}

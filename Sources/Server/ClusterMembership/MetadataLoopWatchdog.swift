internal import Model
internal import Ports
internal import Telemetry

/// Detects a hang of the metadata loop.
///
/// Raft and the broker heartbeats run on another event loop, so they continue during such a hang. Without this
/// watchdog, the node would look healthy, and would remain the leader of the quorum and of its partitions forever
/// (decision 0510). Use the watchdog only on Raft's event loop.
///
/// The watchdog measures a hang in timer ticks instead of elapsed time. No ticks occur while the whole process is
/// paused, so such a pause does not count as a hang.
final class MetadataLoopWatchdog {
    private static let tickInterval = Duration.seconds(1)
    /// The initial limit on how long the metadata event loop may be unresponsive before it counts as hung. The unit is
    /// timer ticks of one second. The limit doubles after each hang.
    static let initialTickLimit = 60
    /// The maximum value of the watchdog's timeout (`tickLimit`), in timer ticks of one second.
    ///
    /// The watchdog reports a hang if the event loop that applies metadata does not respond within the timeout. The
    /// timeout doubles after each hang, so that a slow task eventually finishes in time.
    private static let tickLimitMax = 600

    private let loop: any EventLoop
    private let metadataLoop: any EventLoop
    private let log: Log
    private let changed: (_ isHung: Bool) -> Void
    private var tickLimit = initialTickLimit
    /// The watchdog tests the metadata event loop by queuing a task on it. This value is the number of timer ticks for
    /// which that task has been waiting to run, or nil if no task is waiting.
    private var pendingTicks: Int?

    init(
        loop: any EventLoop, metadataLoop: any EventLoop, log: Log,
        changed: @escaping (_ isHung: Bool) -> Void
    ) {
        (self.loop, self.metadataLoop, self.log, self.changed) = (loop, metadataLoop, log, changed)
    }

    func start() {
        loop.scheduleTimer(at: loop.now + Self.tickInterval) { [weak self] in
            self?.tick()
            self?.start()
        }
    }

    private func tick() {
        guard let ticks = pendingTicks else {
            pendingTicks = 0
            let me = LoopBound(self, on: loop)
            return metadataLoop.post { me.post { $0.probeAnswered() } }
        }
        pendingTicks = ticks + 1
        guard ticks + 1 == tickLimit else { return }
        log.error(
            "metadataLoopHung",
            [
                "duration": Self.tickInterval * tickLimit,
                "cause":
                    "The thread that applies metadata does not respond. This node gives up the quorum's "
                    + "leadership and stops its heartbeats until the thread continues.",
            ])
        changed(true)
    }

    private func probeAnswered() {
        guard let ticks = pendingTicks.take(), ticks >= tickLimit else { return }
        tickLimit = min(tickLimit * 2, Self.tickLimitMax)
        log.info("metadataLoopResumed", ["duration": Self.tickInterval * ticks])
        changed(false)
    }
}

internal import Model
internal import Ports
internal import Telemetry

/// The detector of a hung metadata loop. Confined to the quorum loop.
///
/// Raft and the broker heartbeats keep running when the metadata loop hangs. Without this watchdog, the node would look
/// healthy, and would remain the leader of the quorum and of its partitions forever (decision 0510).
///
/// The watchdog measures a hang in timer ticks instead of elapsed time. No ticks occur while the whole process is
/// paused, so such a pause does not count as a hang.
final class MetadataLoopWatchdog {
    private static let tickInterval = Duration.seconds(1)
    /// The initial number of one-second timer ticks after which an unresponsive metadata loop counts as hung. The limit
    /// doubles after each hang.
    static let initialTickLimit = 60
    /// The maximum value of `tickLimit`. The metadata loop counts as hung if it does not respond for `tickLimit` timer
    /// ticks. `tickLimit` doubles after each hang, so that work which is merely slow is not abandoned and repeated
    /// forever.
    private static let tickLimitMax = 600

    private let loop: any EventLoop
    private let metadataLoop: any EventLoop
    private let log: Log
    private let changed: (_ isHung: Bool) -> Void
    private var tickLimit = initialTickLimit
    /// The number of timer ticks since the watchdog posted a probe task that the metadata loop has not run yet, or nil
    /// if no probe is pending.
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

internal import Model
package import Ports
internal import ServerCore
internal import Telemetry

/// A large request frame that has been received only in part.
struct PartialFrame {
    /// The time after which a partial frame closes its connection if other requests are waiting for memory. A client's
    /// own request timeout has expired by then.
    static let timeout = Duration.seconds(30)

    /// The size in bytes of the largest partial frame that is exempt from the `RequestBudget` when the peer may be
    /// another node but is not verified yet.
    static let unverifiedPeerBytesMax = 1 << 20

    let byteCount: Int
    let startedAt: Instant
    /// True if the frame is charged to the `RequestBudget`. False while the connection is queued for memory.
    var isCharged = false
}

/// Memory accounting for partial frames, which have a separate `RequestBudget`. A frame that has been admitted can
/// always finish, unless it exceeds `PartialFrame.timeout` while other connections wait for memory.
extension ClientConnection {
    package func frameStarted(frameOf byteCount: Int, on connection: any Connection) {
        guard !isClosed, !isExempt(frameOf: byteCount), let budget = server.partialFrameBudget
        else { return }
        partialFrame = PartialFrame(byteCount: byteCount, startedAt: connection.loop.now)
        if !budget.isFull || !waitForMemory(for: budget) { chargePartialFrame(in: budget) }
        armPartialFrameTimer()
        updateFlowControl()
    }

    /// Returns true if a partial frame is exempt from the `RequestBudget`. Frames from a verified node are always
    /// exempt. Small frames are also exempt if the peer only claims to be a node, or if they arrive on a controller
    /// listener, so that the quorum does not depend on the budget.
    private func isExempt(frameOf byteCount: Int) -> Bool {
        guard byteCount <= PartialFrame.unverifiedPeerBytesMax else { return isFromNode == true }
        return mayBeFromNode || server.listener.kind == .controller
    }

    private func waitForMemory(for budget: RequestBudget) -> Bool {
        let bound = LoopBound(self, on: connection.loop)
        return budget.enqueueWaiter { bound.post { $0.admitPartialFrame(by: budget) } }
    }

    private func chargePartialFrame(in budget: RequestBudget) {
        guard let partialFrame, !partialFrame.isCharged else { return }
        budget.acquire(partialFrame.byteCount)
        self.partialFrame?.isCharged = true
    }

    private func admitPartialFrame(by budget: RequestBudget) {
        chargePartialFrame(in: budget)
        budget.resumeNextWaiter()
        updateFlowControl()
    }

    /// Releases the memory of the partial frame. Called when the frame is complete or the connection has closed.
    func releasePartialFrame() {
        guard let partialFrame else { return }
        self.partialFrame = nil
        if partialFrame.isCharged { server.partialFrameBudget?.release(partialFrame.byteCount) }
    }

    /// Arms the timeout check. All frames of a connection share one timer, because most frames complete quickly.
    private func armPartialFrameTimer() {
        guard !isPartialFrameTimerArmed, let partialFrame else { return }
        isPartialFrameTimerArmed = true
        let end = max(
            partialFrame.startedAt + PartialFrame.timeout,
            connection.loop.now + PartialFrame.timeout / 8)
        connection.loop.scheduleTimer(at: end) { [weak self] in self?.checkPartialFrameTimeout() }
    }

    private func checkPartialFrameTimeout() {
        isPartialFrameTimerArmed = false
        guard !isClosed, let partialFrame else { return }
        let isOverdue = connection.loop.now - partialFrame.startedAt >= PartialFrame.timeout
        guard partialFrame.isCharged, isOverdue, server.partialFrameBudget?.isFull == true else {
            return armPartialFrameTimer()
        }
        server.listenerMetrics.requestRejected()
        server.context.node.log.write(
            .warn, "partialRequestTimedOut", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "bytes": partialFrame.byteCount,
                "cause": "The client did not finish sending the request in time, and other "
                    + "requests are waiting for its memory.",
            ])
        close()
    }
}

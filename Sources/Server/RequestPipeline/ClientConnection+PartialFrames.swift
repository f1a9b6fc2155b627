internal import Model
package import Ports
internal import ServerCore
internal import Telemetry

/// A large request frame that has been received only in part.
struct PartialFrame {
    /// The time after which a partial frame closes its connection if other requests are waiting for memory. A client's
    /// own request timeout has expired by then.
    static let timeout = Duration.seconds(30)

    /// The size in bytes of the largest partial frame that may use the reserve of unverified peers.
    static let unverifiedPeerBytesMax = 1 << 20

    /// The frame's progress in its budget. The transitions are new → waiting → charged and new → charged.
    enum State: Equatable {
        /// The frame has not requested memory, because another limit keeps the connection from reading.
        case new
        case waiting
        case charged(at: Instant)
    }

    let byteCount: Int
    let budget: RequestBudget
    var state = State.new

    var isCharged: Bool { if case .charged = state { true } else { false } }
}

/// Memory accounting for partial frames, which have a separate `RequestBudget`. A frame that has been admitted can
/// always finish, unless it exceeds `PartialFrame.timeout` while other connections wait for memory.
extension ClientConnection {
    package func frameStarted(frameOf byteCount: Int, on connection: any Connection) {
        guard !isClosed else { return }
        partialFrame = PartialFrame(byteCount: byteCount, budget: budget(forFrameOf: byteCount))
        updateFlowControl()
    }

    /// Returns the budget for a partial frame. The usual frames of other nodes have budgets of their own, so that
    /// replication and the quorum do not depend on clients.
    private func budget(forFrameOf byteCount: Int) -> RequestBudget {
        let isSmall = byteCount <= PartialFrame.unverifiedPeerBytesMax
        if server.listener.kind == .controller {
            return isSmall
                ? server.context.node.controllerSmallFrameBudget : server.partialFrameBudget
        }
        guard isSmall || identity.isVerifiedFollower else { return server.partialFrameBudget }
        return peerReserve?.partialFrames ?? server.partialFrameBudget
    }

    /// Requests memory for the partial frame, if there is one. Returns false while the frame waits for memory.
    func admitPartialFrame() -> Bool {
        guard let frame = partialFrame else { return true }
        guard frame.state == .new else { return frame.isCharged }
        let (budget, byteCount) = (frame.budget, frame.byteCount)
        if budget.isFull {
            partialFrame?.state = .waiting
            let bound = LoopBound(self, on: connection.loop)
            let isQueued = budget.enqueueWaiter(acquiring: byteCount) {
                bound.post { $0.memoryAcquired(byteCount, from: budget) }
            }
            if isQueued { return false }
        }
        budget.acquire(byteCount)
        markPartialFrameAsCharged()
        return true
    }

    private func memoryAcquired(_ byteCount: Int, from budget: RequestBudget) {
        // A connection does not read while its frame waits, so the frame is gone only if the connection has closed.
        guard partialFrame?.state == .waiting else { return budget.release(byteCount) }
        markPartialFrameAsCharged()
        budget.resumeNextWaiter()
        updateFlowControl()
    }

    private func markPartialFrameAsCharged() {
        partialFrame?.state = .charged(at: connection.loop.now)
        armPartialFrameTimer()
    }

    /// Ends the partial frame, if there is one. The frame keeps its memory until `releaseCompletedFrame` is called.
    func partialFrameCompleted() {
        guard let frame = partialFrame.take() else { return }
        releaseCompletedFrame()
        completedFrame = frame
    }

    /// Releases the memory of the completed frame. Called when its request has started or the connection has closed.
    func releaseCompletedFrame() {
        guard let frame = completedFrame.take(), frame.isCharged else { return }
        frame.budget.release(frame.byteCount)
    }

    /// Arms the timeout check. All frames of a connection share one timer, because most frames complete quickly.
    private func armPartialFrameTimer() {
        guard !isPartialFrameTimerArmed, case .charged(let chargedAt)? = partialFrame?.state else {
            return
        }
        isPartialFrameTimerArmed = true
        let end = max(
            chargedAt + PartialFrame.timeout, connection.loop.now + PartialFrame.timeout / 8)
        connection.loop.scheduleTimer(at: end) { [weak self] in self?.checkPartialFrameTimeout() }
    }

    private func checkPartialFrameTimeout() {
        isPartialFrameTimerArmed = false
        guard !isClosed, let partialFrame, case .charged(let chargedAt) = partialFrame.state else {
            return
        }
        guard connection.loop.now - chargedAt >= PartialFrame.timeout, partialFrame.budget.isFull
        else {
            return armPartialFrameTimer()
        }
        server.listenerMetrics.requestRejected()
        server.context.node.log.write(
            .warn, "partialRequestTimedOut", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "listener": server.listener.name, "bytes": partialFrame.byteCount,
                "cause": "The client did not finish sending the request in time, and other "
                    + "requests are waiting for its memory.",
            ])
        close()
    }
}

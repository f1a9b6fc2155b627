internal import Bytes
internal import Model
internal import Ports
package import ServerCore
internal import Telemetry
internal import Wire

/// The state of a connection that is charged to the `ResponseBudget`.
struct ResponseMemoryState {
    /// How often a connection that holds response memory checks whether its client is reading.
    static let checkInterval = Duration.milliseconds(250)
    /// The number of consecutive checks without progress after which the connection may be closed.
    static let stalledChecksMax = 4
    /// A client counts as making progress when it has read 1/`progressDivisor` of the response memory that it holds.
    static let progressDivisor = 8
    /// How long a request waits for response memory before its connection is closed.
    static let waitMax = Duration.seconds(30)
    /// The number of requests in flight that a client may have while the `ResponseBudget` is full.
    static let inFlightWhenFullMax = 8

    var reservation: ResponseReservation?
    var isCheckArmed = false
    /// The number of bytes that had been sent when the client last made progress.
    var sentAtProgress = 0
    var stalledChecks = 0
    /// The timeouts of the requests that are waiting for memory, by slot.
    var waiting: [UInt64: TimerID] = [:]
}

extension ClientConnection {
    /// Updates the connection's `ResponseBudget` reservation to match the memory that its unread responses hold.
    func updateResponseCharge() {
        unread.update(unsent: connection.unsentByteCount)
        let held = unread.memory + waitingBytes
        let size = held < server.responseBudget.unchargedMax ? 0 : held
        guard size != chargedBytes else { return }
        let hasGrown = size > chargedBytes
        chargedBytes = size
        // The old reservation is released after the assignment, because releasing it may resume other requests.
        let old = responseMemory.reservation
        responseMemory.reservation = size == 0 ? nil : server.responseBudget.charge(size)
        withExtendedLifetime(old) {}
        guard hasGrown else { return }
        armProgressCheck()
        // The transport does not report a queue that leaves in one write, so the next loop iteration checks again.
        LoopBound(self, on: connection.loop).post { $0.updateFlowControl() }
    }

    /// Releases the connection's `ResponseBudget` reservation. Called when the transport has dropped the send queue.
    func releaseResponseMemory() {
        unread = SendQueueMemoryEstimate()
        waitingBytes = 0
        chargedBytes = 0
        for timer in responseMemory.waiting.values { connection.loop.cancelTimer(timer) }
        let old = responseMemory
        responseMemory = ResponseMemoryState()
        withExtendedLifetime(old) {}
    }

    private func armProgressCheck() {
        guard !responseMemory.isCheckArmed else { return }
        responseMemory.isCheckArmed = true
        connection.loop.scheduleTimer(at: connection.loop.now + ResponseMemoryState.checkInterval) {
            [weak self] in
            self?.checkProgress()
        }
    }

    private func checkProgress() {
        responseMemory.isCheckArmed = false
        updateFlowControl()
        let sent = unread.queuedBytes - connection.unsentByteCount
        if sent - responseMemory.sentAtProgress >= chargedBytes
            / ResponseMemoryState.progressDivisor
        {
            responseMemory.sentAtProgress = sent
            responseMemory.stalledChecks = 0
        } else {
            responseMemory.stalledChecks += 1
        }
        guard chargedBytes > 0 else { return }
        guard responseMemory.stalledChecks >= ResponseMemoryState.stalledChecksMax,
            server.responseBudget.mustEvict
        else { return armProgressCheck() }
        reportLimitExceeded(
            .slowReader, "The client does not read its responses, and their memory is needed.")
        close()
        connection.close(discarding: true)
        releaseResponseMemory()
    }

    /// Waits until `size` bytes of response memory are reserved, and then handles the read-only request of `context`
    /// again.
    func waitForResponseMemory(_ size: Int, for context: RequestContext, slot: UInt64) {
        guard !isClosed else { return }
        server.metrics.limitReached(.responseWait)
        // Only the frame is kept while the request waits.
        inFlightBytes -= context.entryBytes
        let frame = context.frame.detached()
        let bound = LoopBound(self, on: connection.loop)
        let deadline = connection.loop.now + ResponseMemoryState.waitMax
        responseMemory.waiting[slot] = connection.loop.scheduleTimer(at: deadline) { [weak self] in
            self?.closeForLackOfMemory()
        }
        let isQueued = server.responseBudget.wait(for: size, requestBytes: frame.count) {
            reservation in
            bound.post { $0.resume(frame, slot: slot, with: reservation) }
        }
        if !isQueued { closeForLackOfMemory() }
    }

    private func resume(_ frame: SharedBytes, slot: UInt64, with reservation: ResponseReservation) {
        guard !isClosed, let timer = responseMemory.waiting.removeValue(forKey: slot) else {
            return
        }
        connection.loop.cancelTimer(timer)
        server.scheduler.enqueue(isExpensive: false) { [weak self] in
            guard let self, !isClosed else { return }
            dispatch(frame, slot: slot, reservation: reservation)
        }
    }

    /// Closes the connection because a response cannot get memory.
    func closeForLackOfMemory() {
        guard !isClosed else { return }
        reportLimitExceeded(
            .responseMemory,
            "Unread responses have used up the response memory. The client can retry.")
        close()
    }

    /// Counts and logs that the connection is being closed because of `limit`.
    package func reportLimitExceeded(_ limit: RequestLimit, _ cause: String) {
        server.metrics.limitReached(limit)
        server.context.node.log.write(
            .warn, "connectionClosedByLimit", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "listener": server.listener.name, "limit": limit.rawValue,
                "cause": cause,
            ])
    }
}

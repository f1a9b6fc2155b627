package import Controller
package import Model
private import Synchronization

/// A cache of the controller's latest heartbeat response to each unfenced broker (decision 0510). Thread-safe.
///
/// While the controller is busy, the Raft event loop responds to a broker's heartbeat by repeating the cached response.
/// The heartbeat also stays in the controller's queue, and the controller handles it later.
///
/// Every response renews the broker's lease. The controller must not fence a broker before that lease has expired. Two
/// rules ensure this:
///
/// - Before the controller fences or replaces a broker, it must handle all queued heartbeats of that broker, because
///   they may have renewed the lease. The controller then removes the cached response, which stops further renewals.
/// - A heartbeat can itself request a state change that fences the broker. While such a heartbeat is queued, the event
///   loop does not use the broker's cached response.
package final class BrokerSessionTable: Sendable {
    /// The latest heartbeat response that the controller has sent to an unfenced broker. If the controller is too busy
    /// to respond to a later heartbeat of that broker, the quorum loop may send this response again.
    package struct Grant: Equatable, Sendable {
        package let term: Term
        package let reply: BrokerHeartbeatReply
        /// The last committed offset of the metadata log at the time when the controller stored `reply` in this table.
        package let committedOffset: Offset
        /// The offline log directories that the broker listed in the corresponding heartbeat request.
        let offlineDirectories: [DirectoryID]
    }

    /// A broker heartbeat that has arrived at this node and waits for the controller to handle it.
    package struct QueuedHeartbeat: Sendable {
        package let request: BrokerHeartbeat
        package let arrival: Instant
        /// True if the heartbeat requests a change of the broker's state, such as fencing or a shutdown. Such a
        /// heartbeat must wait for the controller to handle it.
        fileprivate let requestsChange: Bool

        /// The controller may respond that the broker is unfenced only if the voters have confirmed the controller as
        /// the quorum leader at or after this time (decision 0010).
        ///
        /// The response lets the broker keep leading its partitions, so the response must not come from a controller
        /// that has been replaced.
        package var confirmationMin: Instant { arrival - ControllerSettings.confirmationAgeMax }
    }

    private struct Key: Hashable {
        let broker: BrokerID
        let epoch: BrokerEpoch

        init(_ request: BrokerHeartbeat) { (broker, epoch) = (request.broker, request.epoch) }
    }

    private struct Session: Equatable {
        /// The controller's latest heartbeat response to this broker. While the controller is busy, the quorum loop can
        /// respond to the broker's heartbeats by repeating this response.
        ///
        /// The value is nil until the controller has notified the broker that it is unfenced. It becomes nil again when
        /// the controller decides to fence the broker or to replace the broker's registration.
        var grant: Grant?
        var queuedCount = 0
        /// The number of this broker's queued heartbeats that request a state change, such as fencing or a shutdown.
        var changeCount = 0
    }

    /// The heartbeat state of each broker. A broker has an entry while at least one of these conditions holds:
    ///
    /// - A heartbeat from the broker is waiting in the controller's queue.
    /// - The entry caches the controller's response to the broker's previous heartbeat (`grant`). While the controller
    ///   is busy, the Raft event loop replies to new heartbeats with this cached response.
    private let sessions = Mutex<[Key: Session]>([:])

    /// Records that a heartbeat has arrived and is queued for the controller. The caller must then pass the result to
    /// `ControllerDriver.heartbeat`.
    package func enqueue(_ request: BrokerHeartbeat, at now: Instant) -> QueuedHeartbeat {
        update(Key(request)) { session in
            let requestsChange =
                request.wantsFence || request.wantsShutdown || request.requestsCommit
                || request.offlineDirectories != session.grant?.offlineDirectories ?? []
            session.queuedCount += 1
            if requestsChange { session.changeCount += 1 }
            return QueuedHeartbeat(request: request, arrival: now, requestsChange: requestsChange)
        }
    }

    /// Records that the controller is handling `heartbeat`.
    func dequeue(_ heartbeat: QueuedHeartbeat) {
        update(Key(heartbeat.request)) { session in
            session.queuedCount -= 1
            if heartbeat.requestsChange { session.changeCount -= 1 }
        }
    }

    /// Returns the response that the controller sent to the broker's previous heartbeat. The caller can reply to
    /// `heartbeat` with the same response, without waiting for the controller.
    ///
    /// Returns nil if only the controller can respond to `heartbeat`. This happens in two cases:
    ///
    /// - No previous response is stored.
    /// - This heartbeat, or another queued heartbeat of the broker, requests an action from the controller, for example
    ///   fencing the broker.
    package func grant(for heartbeat: QueuedHeartbeat) -> Grant? {
        update(Key(heartbeat.request)) { session in
            heartbeat.requestsChange || session.changeCount > 0 ? nil : session.grant
        }
    }

    /// Caches `grant`, which is the controller's response to the broker heartbeat `request`. While the controller is
    /// busy, the Raft event loop can send the cached response for the broker's later heartbeats.
    ///
    /// Call this method only after the broker's unfencing has been committed to the metadata log.
    func open(_ request: BrokerHeartbeat, _ grant: Grant) {
        update(Key(request)) { $0.grant = grant }
    }

    /// Removes the sessions of the brokers for which `isEnding` returns true.
    ///
    /// A session stores the controller's response to a broker's heartbeat. While the controller is busy, the Raft event
    /// loop repeats that response for the broker's later heartbeats. Removing the session stops these repeated
    /// responses.
    ///
    /// - Returns: False if a heartbeat from any of these brokers is still waiting in the controller's queue. In that
    ///   case, no session is removed.
    func close(where isEnding: (BrokerID, BrokerEpoch) -> Bool) -> Bool {
        sessions.withLock { sessions in
            let ending = sessions.filter { isEnding($0.key.broker, $0.key.epoch) }
            guard ending.values.allSatisfy({ $0.queuedCount == 0 }) else { return false }
            for key in ending.keys { sessions[key] = nil }
            return true
        }
    }

    /// Closes the sessions of all brokers. Called when this controller stops being the active controller.
    func closeAll() {
        sessions.withLock { sessions in
            sessions = sessions.filter { $0.value.queuedCount > 0 }
            for key in sessions.keys { sessions[key]?.grant = nil }
        }
    }

    private func update<Result: Sendable>(_ key: Key, _ body: (inout Session) -> Result) -> Result {
        sessions.withLock { sessions in
            var session = sessions[key] ?? Session()
            defer { sessions[key] = session == Session() ? nil : session }
            return body(&session)
        }
    }
}

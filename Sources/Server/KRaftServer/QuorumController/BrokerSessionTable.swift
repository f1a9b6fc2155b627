package import Controller
package import Model
private import Synchronization

/// A table of broker sessions, from which the Raft event loop serves broker heartbeats while the controller is busy
/// (decision 0510). Thread-safe.
///
/// The controller still handles every heartbeat later, in the order of arrival. A broker's session *opens* when the
/// controller first responds that the broker is unfenced. The session closes when the controller decides to fence or
/// replace the broker.
///
/// Each response from the table renews the broker's lease. The lease is the period in which the broker may assume that
/// it still leads its partitions, so it must expire before the broker is fenced. Two rules ensure this:
///
/// - The controller cannot close a session while a heartbeat of that broker is queued. The controller's session
///   timeouts therefore take into account every heartbeat that was answered from the table.
/// - While a queued heartbeat requests a state change, the table serves no further heartbeats of that broker. The
///   requested change may fence the broker.
package final class BrokerSessionTable: Sendable {
    /// The latest heartbeat response that the controller has sent to an unfenced broker. While the controller is busy,
    /// the event loop that runs Raft may serve the broker's heartbeats with this response.
    package struct Grant: Equatable, Sendable {
        package let term: Term
        package let reply: BrokerHeartbeatReply
        /// The last committed offset of the metadata log at the time of the response.
        package let committedOffset: Offset
        /// The offline log directories that the broker listed in its heartbeat request. `reply` is the response to that
        /// request.
        let offlineDirectories: [DirectoryID]
    }

    /// A broker heartbeat that has arrived at this node and waits for the controller to handle it.
    package struct QueuedHeartbeat: Sendable {
        package let request: BrokerHeartbeat
        package let arrival: Instant
        /// True if the heartbeat requests a state change, such as fencing or a shutdown, so that only the controller
        /// can respond to it.
        fileprivate let requestsChange: Bool

        /// The time of the oldest acceptable confirmation from the voters that this controller still leads the quorum.
        /// If the latest confirmation is older, the heartbeat response must not renew the broker's lease (decision
        /// 0010).
        package var confirmationMin: Instant { arrival - ControllerSettings.confirmationAgeMax }
    }

    private struct Key: Hashable {
        let broker: BrokerID
        let epoch: BrokerEpoch

        init(_ request: BrokerHeartbeat) { (broker, epoch) = (request.broker, request.epoch) }
    }

    private struct Session: Equatable {
        /// The controller's latest heartbeat response to this broker. While the controller is busy, the Raft event loop
        /// may serve the broker's heartbeats with this response. The value is nil until the controller has responded
        /// that the broker is unfenced, and after the controller has decided to fence or replace the broker.
        var grant: Grant?
        var queuedCount = 0
        /// The number of this broker's queued heartbeats that request a state change, such as fencing or a shutdown.
        var changeCount = 0
    }

    /// The brokers' sessions. A broker has an entry while one of its heartbeats is queued, or while the quorum loop may
    /// serve its heartbeats by resending the controller's last response.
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

    /// Returns the controller's previous response to the broker, if that response may be reused for `heartbeat`.
    /// Returns nil if `heartbeat` must wait until the controller handles it.
    package func grant(for heartbeat: QueuedHeartbeat) -> Grant? {
        update(Key(heartbeat.request)) { session in
            heartbeat.requestsChange || session.changeCount > 0 ? nil : session.grant
        }
    }

    /// Stores the controller's response to the heartbeat `request`. The event loop that runs Raft can then serve the
    /// broker's later heartbeats with the same response, without waiting for the controller. Call this method only
    /// after the metadata record that unfenced the broker has been committed.
    func open(_ request: BrokerHeartbeat, _ grant: Grant) {
        update(Key(request)) { $0.grant = grant }
    }

    /// Removes the sessions of the brokers that match `isEnding`, so that the quorum loop no longer responds to their
    /// heartbeats. Returns false and removes no session if any of these brokers has a queued heartbeat.
    func close(where isEnding: (BrokerID, BrokerEpoch) -> Bool) -> Bool {
        sessions.withLock { sessions in
            let ending = sessions.filter { isEnding($0.key.broker, $0.key.epoch) }
            guard ending.values.allSatisfy({ $0.queuedCount == 0 }) else { return false }
            for key in ending.keys { sessions[key] = nil }
            return true
        }
    }

    /// Closes all sessions at the end of a term.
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

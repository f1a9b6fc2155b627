package import Controller
package import Model
private import Synchronization

/// The brokers whose heartbeats the quorum loop may answer while the controller is busy (decision 0510). Thread-safe.
///
/// The controller still handles every heartbeat, in the order of arrival. A broker's session is *open* from the
/// controller's first response as an unfenced broker until the controller decides to fence or replace the broker. Two
/// rules ensure that a lease from this table expires before the fencing:
///
/// - The controller cannot close a session while a heartbeat of that broker is queued. Its deadlines therefore cover
///   every heartbeat that was answered from the table.
/// - The table answers no heartbeat while a queued heartbeat requests a change, because that change may be a fencing.
package final class BrokerSessionTable: Sendable {
    /// The controller's latest response to an unfenced broker, which the quorum loop may repeat.
    package struct Grant: Equatable, Sendable {
        package let term: Term
        package let reply: BrokerHeartbeatReply
        /// The last committed offset of the metadata log at the time of the response.
        package let committedOffset: Offset
        /// The offline directories that the broker had reported.
        let offlineDirectories: [DirectoryID]
    }

    /// A heartbeat that has arrived at this node.
    package struct QueuedHeartbeat: Sendable {
        package let request: BrokerHeartbeat
        package let arrival: Instant
        /// True if only the controller can answer the heartbeat.
        fileprivate let requestsChange: Bool

        /// The earliest confirmation of the leadership with which a response may grant a lease (decision 0010).
        package var confirmationMin: Instant { arrival - ControllerSettings.confirmationAgeMax }
    }

    private struct Key: Hashable {
        let broker: BrokerID
        let epoch: BrokerEpoch

        init(_ request: BrokerHeartbeat) { (broker, epoch) = (request.broker, request.epoch) }
    }

    private struct Session: Equatable {
        /// The heartbeat response that the quorum loop may repeat, or nil while the broker's session is closed.
        var grant: Grant?
        var queuedCount = 0
        /// The number of queued heartbeats that request a change.
        var changeCount = 0
    }

    /// The sessions that are open or have queued heartbeats.
    private let sessions = Mutex<[Key: Session]>([:])

    /// Records a heartbeat. The caller must then pass the result to `ControllerDriver.heartbeat`.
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

    /// Returns the response that `heartbeat` may receive without the controller, or nil if it must wait.
    package func grant(for heartbeat: QueuedHeartbeat) -> Grant? {
        update(Key(heartbeat.request)) { session in
            heartbeat.requestsChange || session.changeCount > 0 ? nil : session.grant
        }
    }

    /// Opens or renews the session of the sender of `request`. The record that unfenced the broker must be committed.
    func open(_ request: BrokerHeartbeat, _ grant: Grant) {
        update(Key(request)) { $0.grant = grant }
    }

    /// Closes the sessions that match `isEnding`. Returns false and closes no session if any of them has a queued
    /// heartbeat.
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

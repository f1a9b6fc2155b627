internal import Metadata
public import Model

/// The processes whose registrations were recently rejected because their broker ID is in use. The active controller
/// keeps this state only in memory.
///
/// A rejected process is either the registered broker after a restart, or a second broker with the same broker ID. To
/// distinguish these cases, the controller tests whether the registered process is still alive. It sends the UUID of
/// the rejected process to the registered process in a heartbeat response. If a later heartbeat echoes that UUID, both
/// processes were running at the same time (docs/design/replication.md).
struct RejectedProcessTracker: Sendable {
    /// How long a process is tracked after its last registration attempt.
    static let retention = Duration.seconds(5)
    /// The time after a rejection at which a heartbeat of an Apache Kafka broker counts as an echo. Kafka's brokers do
    /// not echo process IDs.
    static let kafkaEchoDelay = Duration.seconds(3)

    private struct Entry: Sendable {
        var process: RejectedProcess
        let firstAttempt: Instant
        var lastAttempt: Instant
        var isEchoed = false
    }

    private var entries: [Entry] = []

    /// Returns whether the process is known to have run at the same time as the registered broker.
    func isDuplicate(_ processID: UUID) -> Bool {
        entries.contains {
            $0.process.processID == processID && ($0.isEchoed || $0.process.isDuplicate)
        }
    }

    /// Records a rejected attempt. Returns true if the process is a duplicate.
    mutating func recordAttempt(by process: RejectedProcess, now: Instant) -> Bool {
        guard let index = entries.firstIndex(where: { $0.process.processID == process.processID })
        else {
            if entries.count == RejectedProcess.countMax { entries.removeFirst() }
            entries.append(Entry(process: process, firstAttempt: now, lastAttempt: now))
            return process.isDuplicate
        }
        entries[index].lastAttempt = now
        // The conflict is reported only now, because the rejected process might have exited before the echo.
        if entries[index].isEchoed { entries[index].process.isDuplicate = true }
        return entries[index].process.isDuplicate
    }

    /// Processes a heartbeat. Returns all duplicates, and the processes that this broker must echo.
    mutating func recordHeartbeat(
        _ request: BrokerHeartbeat, of broker: BrokerRegistration, now: Instant
    ) -> [RejectedProcess] {
        entries.removeAll { now - $0.lastAttempt > Self.retention }
        // A broker that is shutting down may overlap with its replacement.
        for (index, entry) in entries.enumerated()
        where entry.process.broker == broker.id && !request.wantsShutdown {
            let isEcho =
                broker.isMartlet
                ? request.echoedProcessIDs.contains(entry.process.processID)
                : now - entry.firstAttempt >= Self.kafkaEchoDelay
            if isEcho { entries[index].isEchoed = true }
        }
        return entries.map(\.process).filter { $0.isDuplicate || $0.broker == broker.id }
    }
}

/// The rules that decide whether a new process may take over a registered broker ID.
extension Controller {
    /// Records that `registerBroker` rejected a request with DUPLICATE_BROKER_REGISTRATION.
    ///
    /// - Returns: True if the process duplicates a running broker. False if it may be a restart of that broker.
    public mutating func recordRejection(of request: BrokerRegistrationParams, now: Instant) -> Bool
    {
        // A valid host name has at most 253 characters.
        let address = request.endpoints.first.map {
            "\(String(decoding: $0.host.utf8.prefix(253), as: UTF8.self)):\($0.port)"
        }
        let process = RejectedProcess(
            broker: request.broker, processID: request.processID, address: address ?? "unknown",
            isDuplicate: request.process?.isDuplicate ?? false)
        return active?.rejectedProcesses.recordAttempt(by: process, now: now) ?? false
    }

    /// Throws DUPLICATE_BROKER_REGISTRATION unless the requesting process may replace or amend the registration.
    func checkReplaceable(
        _ known: BrokerRegistration, by request: BrokerRegistrationParams, now: Instant
    ) throws(ControllerError) {
        guard let active else { throw notControllerError }
        let isAllowed: Bool
        if request.process?.isDuplicate == true
            || active.rejectedProcesses.isDuplicate(request.processID)
        {
            isAllowed = false
        } else if known.incarnationID == request.incarnationID {
            // A process inherits an incarnation ID only from a process that was never unfenced. If the broker is
            // unfenced, the ID comes from a copy of its log directories. An amendment does not describe its process.
            isAllowed = known.isFenced || request.process == nil
        } else {
            isAllowed = hasExited(known, replacedBy: request, active.liveness, now: now)
        }
        guard !isAllowed else { return }
        throw ControllerError(
            .duplicateBrokerRegistration,
            "Another process is registered as broker \(known.id.rawValue) and may be alive. "
                + "After a restart this resolves itself when the old session ends.")
    }

    /// Returns whether the registered process can be assumed to have exited. The less the new process resembles a
    /// restart of the registered process, the more evidence is required.
    private func hasExited(
        _ known: BrokerRegistration, replacedBy request: BrokerRegistrationParams,
        _ liveness: BrokerHeartbeatManager, now: Instant
    ) -> Bool {
        guard !known.isInControlledShutdown, let state = liveness.heartbeatState(of: known.id)
        else { return true }
        guard !liveness.hasSession(known.id, epoch: known.epoch, at: now) else { return false }
        let hasSameAddress = known.endpoints.contains(where: request.endpoints.contains)
        let hasSameDirectory =
            known.directories.isEmpty || request.directories.contains(where: known.hasRegistered)
        let mayBeClone = request.process?.isRelocated == true
        if hasSameAddress, hasSameDirectory && !mayBeClone || state.isConnectionLost { return true }
        // The broker of the only controller shares this process, so its previous process has exited.
        if known.id == settings.nodeID, hasSameDirectory, state.lastHeartbeat == nil,
            image.allControllers.allSatisfy({ $0.id == known.id })
        {
            return true
        }
        // A running broker would have reconnected, or reached this controller, before it was fenced.
        guard known.isFenced else { return false }
        if state.isConnectionLost { return true }
        guard let lastHeartbeat = state.lastHeartbeat else {
            return hasSameAddress || now - state.trackedSince >= settings.kafkaSessionTimeout
        }
        // The heartbeat connection is still open, so the process is paused or its host is unreachable.
        return now - lastHeartbeat
            >= (hasSameAddress ? settings.kafkaSessionTimeout : settings.silentBrokerIDRetention)
    }
}

extension BrokerRegistrationParams {
    /// The ID of the requesting process. An Apache Kafka broker is identified by its incarnation ID.
    fileprivate var processID: UUID { process?.id ?? incarnationID }
}

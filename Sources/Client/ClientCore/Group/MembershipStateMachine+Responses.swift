internal import Bytes
internal import Model
internal import Wire

extension MembershipStateMachine {
    /// Dispatches the response to a group request.
    mutating func handleResponse(
        _ kind: CoordinatorRequestKind, membership: Int, version: Int16, body: SharedBytes,
        network: inout NetworkClient, consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache,
        now: Instant
    ) {
        guard removeInFlight(kind, membership: membership) else { return }
        if kind != .coordinator { discovery.resetBackoff() }
        do throws(DecodeError) {
            switch kind {
            case .coordinator:
                handleFindCoordinatorResponse(
                    version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .join:
                try handleJoinGroupResponse(
                    version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .sync:
                try handleSyncGroupResponse(
                    version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .heartbeat where isClassic:
                try handleClassicHeartbeatResponse(
                    version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .heartbeat:
                try handleHeartbeatResponse(
                    version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .leave:
                completeLeave()
            case .commit(let id):
                try handleOffsetCommitResponse(
                    id, version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            case .offsets(let id):
                try handleOffsetFetchResponse(
                    id, version: version, body: body, network: &network, consumer: &consumer,
                    metadata: &metadata, now: now)
            }
        } catch {
            handleMalformedResponse(kind, error, &consumer, &metadata)
        }
    }

    /// Fails a group operation whose response is malformed. It is not retried, because the next response would be
    /// malformed too.
    private mutating func handleMalformedResponse(
        _ kind: CoordinatorRequestKind, _ error: DecodeError,
        _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache
    ) {
        let failure = ClientError.malformedResponse(api: apiKey(of: kind).description, error)
        switch kind {
        case .commit(let id): finish(commit: id, failure)
        case .offsets(let id): finish(offsetFetch: id, .failure(failure), &consumer, &metadata)
        case .coordinator, .join, .sync, .heartbeat, .leave: fail(failure, &consumer, &metadata)
        }
    }

    private func apiKey(of kind: CoordinatorRequestKind) -> ApiKey {
        switch kind {
        case .coordinator: .findCoordinator
        case .join: .joinGroup
        case .sync: .syncGroup
        case .heartbeat: isClassic ? .heartbeat : .consumerGroupHeartbeat
        case .leave: isClassic ? .leaveGroup : .consumerGroupHeartbeat
        case .commit: .offsetCommit
        case .offsets: .offsetFetch
        }
    }
}

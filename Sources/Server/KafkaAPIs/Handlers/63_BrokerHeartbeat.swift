internal import ClusterMembership
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Wire
internal import WireMessages

/// The handler for BrokerHeartbeat (v0 to v2), with which a broker renews its session with the active controller
/// (KIP-631).
///
/// - v1: adds the offline log directories (KIP-858).
/// - v2: adds the cordoned log directories (KIP-1066).
enum BrokerHeartbeatHandler {
    static func handle(
        _ request: BrokerHeartbeatRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (BrokerHeartbeatResponse) -> Void
    ) {
        var heartbeat = BrokerHeartbeat(
            broker: BrokerID(request.brokerID), epoch: BrokerEpoch(request.brokerEpoch),
            metadataOffset: Offset(request.currentMetadataOffset), wantsFence: request.wantFence,
            wantsShutdown: request.wantShutDown,
            offlineDirectories: request.offlineLogDirs.map { DirectoryID($0) },
            cordonedDirectories: request.cordonedLogDirs.map { $0.map { DirectoryID($0) } })
        heartbeat.logEnds = MembershipFields.logEnds(in: request.unknownTaggedFields)
        heartbeat.echoedProcessIDs = MembershipFields.echoedProcessIDs(
            in: request.unknownTaggedFields)
        let report = PeerReachabilityReport(in: request.unknownTaggedFields)
        heartbeat.peers = report?.peers ?? [:]
        heartbeat.requestsCommit = request.unknownTaggedFields.contains {
            $0.tag == CommitRequest.field.tag
        }
        driver.heartbeat(heartbeat) { [unowned driver] outcome in
            var response = BrokerHeartbeatResponse()
            switch outcome {
            case .success(let reply):
                response.isCaughtUp = reply.isCaughtUp
                response.isFenced = reply.isFenced
                response.shouldShutDown = reply.shouldShutDown
                response.unknownTaggedFields += MembershipFields.fields(reply)
                if report != nil {
                    let feedback = HeartbeatFeedback(
                        committedOffset: driver.image.position.lastOffset,
                        isUnreachable: reply.isUnreachable)
                    response.unknownTaggedFields.append(feedback.field)
                }
            case .failure(let error): response.errorCode = error.code
            }
            completion(response)
        }
    }
}

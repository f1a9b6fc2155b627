internal import Model
package import Raft
internal import Wire
package import WireMessages

/// The protocol versions of the voter change requests (KIP-853). This file converts them between their `Raft` and wire
/// types.
extension QuorumProtocol {
    /// The supported AddRaftVoter versions. Version 1 allows a response before the change is committed.
    static let addVoterVersions: ClosedRange<Int16> = 1...1
    static let removeVoterVersions: ClosedRange<Int16> = 0...0
    static let updateVoterVersions: ClosedRange<Int16> = 0...0
    /// The ApiVersions versions used to query a voter's features. Features with a minimum level of 0 are reported only
    /// from version 4 on (KAFKA-17492).
    static let featuresVersions: ClosedRange<Int16> = 4...4
}

extension AddRaftVoterRequest {
    init(_ add: Raft.Request.AddVoterRequest, clusterID: String) {
        self.init(
            clusterID: clusterID, timeoutMs: Int32(clamping: add.timeout.inMilliseconds),
            voterID: add.voter.id.rawValue, voterDirectoryID: add.voter.directoryID.uuid,
            listeners: add.endpoints.map(Listener.init), ackWhenCommitted: add.waitsForCommit)
    }

    package var quorumRequest: Raft.Request {
        .addVoter(
            Raft.Request.AddVoterRequest(
                voter: ReplicaKey(BrokerID(voterID), DirectoryID(voterDirectoryID)),
                endpoints: listeners.map(\.endpoint),
                timeout: .milliseconds(Int64(timeoutMs)), waitsForCommit: ackWhenCommitted))
    }
}

extension AddRaftVoterResponse {
    package init(_ response: Raft.Response.VoterChangeResponse) {
        self.init(errorCode: response.error, errorMessage: response.message)
    }

    var quorumResponse: Raft.Response? { .change(.init(errorCode, errorMessage)) }
}

extension RemoveRaftVoterRequest {
    init(_ remove: Raft.Request.RemoveVoterRequest, clusterID: String) {
        self.init(
            clusterID: clusterID, voterID: remove.voter.id.rawValue,
            voterDirectoryID: remove.voter.directoryID.uuid)
    }

    package var quorumRequest: Raft.Request {
        .removeVoter(
            Raft.Request.RemoveVoterRequest(
                voter: ReplicaKey(BrokerID(voterID), DirectoryID(voterDirectoryID))))
    }
}

extension RemoveRaftVoterResponse {
    package init(_ response: Raft.Response.VoterChangeResponse) {
        self.init(errorCode: response.error, errorMessage: response.message)
    }

    var quorumResponse: Raft.Response? { .change(.init(errorCode, errorMessage)) }
}

extension Raft.Response.VoterChangeResponse {
    /// Creates the result for a response type that carries no leader information.
    fileprivate init(_ error: ErrorCode, _ message: String?) {
        self.init(error: error, message: message, knownLeader: .init(term: .zero, leader: nil))
    }
}

extension UpdateRaftVoterRequest {
    init(_ update: Raft.Request.UpdateVoterRequest, clusterID: String) {
        self.init()
        self.clusterID = clusterID
        currentLeaderEpoch = update.term.rawValue
        voterID = update.voter.key.id.rawValue
        voterDirectoryID = update.voter.key.directoryID.uuid
        listeners = update.voter.endpoints.map(Listener.init)
        kRaftVersionFeature.minSupportedVersion = update.voter.supportedVersions.lowerBound
        kRaftVersionFeature.maxSupportedVersion = update.voter.supportedVersions.upperBound
    }

    /// The equivalent Raft request, or nil if the `kraft.version` range is empty.
    package var quorumRequest: Raft.Request? {
        let (low, high) = (
            kRaftVersionFeature.minSupportedVersion, kRaftVersionFeature.maxSupportedVersion
        )
        guard low <= high else { return nil }
        return .updateVoter(
            Raft.Request.UpdateVoterRequest(
                term: Term(currentLeaderEpoch),
                voter: VoterSet.Voter(
                    ReplicaKey(BrokerID(voterID), DirectoryID(voterDirectoryID)),
                    endpoints: listeners.map(\.endpoint),
                    supportedVersions: low...high)))
    }
}

extension UpdateRaftVoterResponse {
    package init(_ response: Raft.Response.VoterChangeResponse) {
        self.init()
        errorCode = response.error
        currentLeader.leaderID = response.knownLeader.leader?.rawValue ?? -1
        currentLeader.leaderEpoch = response.knownLeader.term.rawValue
        guard let address = response.knownLeader.address else { return }
        currentLeader.host = address.host
        currentLeader.port = Int32(address.port)
    }

    var quorumResponse: Raft.Response? {
        let leader = currentLeader.leaderID >= 0 ? BrokerID(currentLeader.leaderID) : nil
        let port = UInt16(exactly: currentLeader.port).flatMap { $0 > 0 ? $0 : nil }
        let address =
            leader == nil
            ? nil
            : port.map {
                QuorumAddress(host: currentLeader.host, port: $0)
            }
        return .change(
            Raft.Response.VoterChangeResponse(
                error: errorCode,
                knownLeader: .init(
                    term: Term(currentLeader.leaderEpoch), leader: leader, address: address)))
    }
}

extension ApiVersionsResponse {
    /// This ApiVersions response converted for the Raft state machine. It lists the features that the quorum leader
    /// checks before it adds the node as a voter.
    var quorumResponse: Raft.Response? {
        let levels = supportedFeatures.first { $0.name == "kraft.version" }
        let supportsVote = apiKeys.contains { $0.apiKey == ApiKey.vote.rawValue }
        return .features(
            Raft.Response.FeaturesResponse(
                error: errorCode,
                kraftVersions: levels.flatMap {
                    $0.minVersion <= $0.maxVersion ? $0.minVersion...$0.maxVersion : nil
                },
                supportsVoteAPI: supportsVote))
    }
}

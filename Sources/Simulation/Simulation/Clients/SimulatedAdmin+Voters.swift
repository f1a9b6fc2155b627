internal import ClientRuntime
internal import InternalRecords
internal import InvariantChecking
internal import Model
internal import WireMessages

/// Admin operations that change the quorum's voter set (KIP-853).
extension SimulatedAdmin {
    /// Adds a voter to the metadata quorum with AddRaftVoter.
    ///
    /// - Parameter waitsForCommit: If true, the leader responds when the new voter set is committed rather than
    ///   appended.
    func addVoter(
        _ voter: VotersRecord.Voter, waitsForCommit: Bool = true, attemptsMax: Int = .max
    ) {
        let request = AddRaftVoterRequest(
            clusterID: nil, timeoutMs: 5_000, voterID: voter.voterID,
            voterDirectoryID: voter.voterDirectoryID,
            listeners: voter.endpoints.map {
                AddRaftVoterRequest.Listener(name: $0.name, host: $0.host, port: $0.port)
            }, ackWhenCommitted: waitsForCommit)
        perform("add voter \(voter.voterID)", request, attemptsMax: attemptsMax) { response in
            // DUPLICATE_VOTER means that an earlier attempt succeeded and its response was lost.
            response.errorCode == .duplicateVoter ? .none : response.errorCode
        }
    }

    func removeVoter(
        _ voter: VotersRecord.Voter, through node: BrokerID? = nil, attemptsMax: Int = .max
    ) {
        let request = RemoveRaftVoterRequest(
            clusterID: nil, voterID: voter.voterID, voterDirectoryID: voter.voterDirectoryID)
        perform(
            "remove voter \(voter.voterID)", request, to: node.map { .node($0) } ?? .any,
            attemptsMax: attemptsMax
        ) { response in
            // VOTER_NOT_FOUND: an earlier attempt succeeded, or the voter is the only voter.
            response.errorCode == .voterNotFound ? .none : response.errorCode
        }
    }
}

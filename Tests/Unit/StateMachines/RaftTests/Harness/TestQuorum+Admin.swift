import Model
import Raft

/// Admin operations on the voter set.
extension TestQuorum {
    /// Returns the node's current id and directory id.
    func key(_ index: Int) -> ReplicaKey {
        ReplicaKey(nodes[index].id, nodes[index].configuration.directoryID)
    }

    /// Sends AddRaftVoter for a node to `leader`. Returns the key of its response in `adminResponses`.
    @discardableResult
    mutating func add(_ index: Int, at leader: Int, waitsForCommit: Bool = true) -> UInt64 {
        let endpoints = Self.voter(index + 1).endpoints
        return request(
            .addVoter(
                .init(voter: key(index), endpoints: endpoints, waitsForCommit: waitsForCommit)),
            of: leader)
    }

    @discardableResult
    mutating func remove(_ voter: ReplicaKey, at leader: Int) -> UInt64 {
        request(.removeVoter(.init(voter: voter)), of: leader)
    }

    @discardableResult
    mutating func request(_ request: Raft.Request, of index: Int) -> UInt64 {
        let token = takeToken()
        let wallTime = Timestamp(now.nanoseconds / 1_000_000)
        apply(index) { raft, now, effects in
            raft.requestReceived(
                request, token: Raft.RequestToken(token), clusterID: nil, now: now,
                wallTime: wallTime, &effects)
        }
        return token
    }

    /// Replaces the disk of a stopped node with an empty one, formatted without voters.
    mutating func wipe(_ index: Int) {
        precondition(nodes[index].raft == nil)
        check.wiped(nodes[index])
        nodes[index].configuration.directoryID = Self.secondDirectory(index + 1)
        nodes[index].disk = TestRaftDisk()
        nodes[index].formatted = nil
    }

    /// Sends a Vote request from a node that is not a voter.
    mutating func requestVote(in term: Term, at index: Int) {
        let nonVoter = ReplicaKey(BrokerID(Int32(99)), Self.directory(99))
        request(
            .vote(
                .init(
                    term: term, candidate: nonVoter, voter: nil,
                    position: OffsetAndEpoch(offset: .zero, epoch: .zero), isPreVote: false)),
            of: index)
    }
}

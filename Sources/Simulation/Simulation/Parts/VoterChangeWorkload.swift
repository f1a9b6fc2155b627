internal import InternalRecords
internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The admin workload that removes voters from the quorum and adds them back (KIP-853). After a voter's disk is
/// replaced, it also re-adds that voter under its new directory id.
///
/// At most one voter is removed at a time. A request whose response was lost may take effect much later, when a paused
/// broker resumes and forwards it. The size of the voter set is then unknown, so no disk may be replaced afterwards.
final class VoterChangeWorkload {
    private enum State {
        case complete
        /// This node was removed from the voter set.
        case without(SimulatedNode)
    }

    private let cluster: SimulatedCluster
    private let admin: SimulatedAdmin
    /// A second admin client that tries to undo the latest voter change without waiting for it to commit. It exists in
    /// half of the runs.
    private let concurrentAdmin: SimulatedAdmin?
    private let controllers: [SimulatedNode]
    /// The voter entry of each controller, as of the last time that it was added to the quorum.
    private var known: [VotersRecord.Voter]
    private var state = State.complete
    /// The node that is being added as a voter by an AddRaftVoter request that does not wait for the commit.
    private var adding: SimulatedNode?
    /// A node that was added as a voter and that `concurrentAdmin` may have removed again.
    private var possiblyRemoved: SimulatedNode?
    private var requestCount = 0
    /// The number of times that the workload has started to remove a voter and add it back.
    private(set) var changeCount = 0

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        concurrentAdmin =
            cluster.randomInt(0...1) == 0
            ? SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline) : nil
        controllers = cluster.nodes.filter(\.role.isController)
        known = controllers.map(\.asVoter)
    }

    /// True if all controllers are certain to be voters, so one of them may lose its disk.
    var areAllControllersVoters: Bool {
        guard case .complete = state, admin.isIdle, concurrentAdmin == nil || requestCount == 0
        else { return false }
        return admin.attemptCount == requestCount && replacedDiskIndex == nil
    }

    /// The index of the controller whose directory id has changed since it was added, if any.
    private var replacedDiskIndex: Int? {
        controllers.indices.first {
            controllers[$0].asVoter.voterDirectoryID != known[$0].voterDirectoryID
        }
    }

    /// Randomly decides whether to start a voter change. Does nothing while the previous change is pending.
    func performRandomOperation() {
        guard isIdle else { return }
        switch state {
        case .without(let node):
            add(node, waitsForCommit: concurrentAdmin == nil || cluster.randomInt(0...3) == 0)
        case .complete:
            if let index = replacedDiskIndex {
                remove(index)
            } else if cluster.randomInt(0...2) == 0 {
                remove(cluster.randomInt(0...controllers.count - 1))
            }
        }
    }

    /// True if no voter change request is pending. As a side effect, reading this property marks the node in
    /// `possiblyRemoved` as removed from the voter set.
    private var isIdle: Bool {
        guard admin.isIdle, concurrentAdmin?.isIdle != false else { return false }
        adding = nil
        if let node = possiblyRemoved { state = .without(node) }
        possiblyRemoved = nil
        return true
    }

    private func add(_ node: SimulatedNode, waitsForCommit: Bool) {
        requestCount += 1
        state = .complete
        if !waitsForCommit { adding = node }
        admin.addVoter(node.asVoter, waitsForCommit: waitsForCommit)
    }

    /// Called when the quorum leader is isolated right after it appended a voter set. The `concurrentAdmin` client can
    /// still reach it and requests the removal of the voter that was just added.
    func leaderCutOff(_ leader: SimulatedNode) {
        guard leader.role.isBroker, let concurrentAdmin, concurrentAdmin.isIdle, let node = adding
        else { return }
        possiblyRemoved = node
        concurrentAdmin.removeVoter(node.asVoter, through: leader.id, attemptsMax: 5)
    }

    private func remove(_ index: Int) {
        requestCount += 1
        changeCount += 1
        admin.removeVoter(known[index])
        if let concurrentAdmin, concurrentAdmin.isIdle {
            let voter = known[index]
            cluster.time.schedule(after: .microseconds(cluster.randomInt(0...20_000))) {
                concurrentAdmin.addVoter(voter, attemptsMax: 1)
            }
        }
        known[index] = controllers[index].asVoter
        state = .without(controllers[index])
    }

    /// Takes the next step towards restoring the full voter set. Returns true when nothing is left to do.
    func finish() -> Bool {
        guard isIdle else { return false }
        switch state {
        case .without(let node): add(node, waitsForCommit: true)
        case .complete:
            guard replacedDiskIndex != nil else { return true }
            performRandomOperation()
        }
        return false
    }
}

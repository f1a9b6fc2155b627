internal import Bytes
internal import Model
internal import Raft
internal import SimulatedIO

/// The invariants of each node's durable `quorum-state` file. They are checked whenever the file is replaced.
final class QuorumStateFileInvariants {
    private static let path = "\(NodeLayout.dataDirectory)/__cluster_metadata-0"
    private static let name = "quorum-state"

    private struct ObservedFile {
        let directoryID: DirectoryID?
        let file: DiskFile
        let state: ElectionState
    }

    private let violations: ViolationLog
    private let disks: NodeDiskRegistry
    private var seen: [BrokerID: ObservedFile] = [:]
    /// Each disk's `durableNamesVersion` at the last check. The file is always replaced, never modified in place.
    private var checkedVersions: [BrokerID: Int] = [:]

    init(_ disks: NodeDiskRegistry, _ violations: ViolationLog) {
        self.disks = disks
        self.violations = violations
    }

    /// Accepts any term and vote in the next version of the node's file.
    func forget(_ node: BrokerID) { seen[node] = nil }

    func check(at node: BrokerID) {
        let version = disks.durableNamesVersion(of: node)
        guard checkedVersions[node] != version else { return }
        checkedVersions[node] = version
        guard let file = disks.durableFile(Self.name, of: node, in: Self.path) else { return }
        guard seen[node]?.file !== file else { return }
        let content = file.durableContent
        let text = content.read(at: 0, count: content.size).utf8 ?? ""
        do throws(ElectionState.FileError) {
            checkTransition(try ElectionState(decoding: text), in: file, of: node)
        } catch {
            violations.report(
                .termsOnDiskNeverFall,
                "node \(node.rawValue): the durable \(Self.name) file is invalid: \(error)"
            )
        }
    }

    private func checkTransition(_ state: ElectionState, in file: DiskFile, of node: BrokerID) {
        let directoryID = disks.directoryIDs[node]
        defer { seen[node] = ObservedFile(directoryID: directoryID, file: file, state: state) }
        guard let before = seen[node], before.directoryID == directoryID else { return }
        let prefix = "node \(node.rawValue): the persisted term was \(before.state.term.rawValue)"
        guard state.term >= before.state.term else {
            return violations.report(
                .termsOnDiskNeverFall, "\(prefix), now it is \(state.term.rawValue)")
        }
        // A voter that knows the term's leader does not have to remember its vote.
        guard state.term == before.state.term, state.leader == nil else { return }
        guard let voted = before.state.voted, state.voted != voted else { return }
        violations.report(
            .termsOnDiskNeverFall,
            "\(prefix) with a vote for \(voted.id.rawValue), now for "
                + (state.voted.map { "\($0.id.rawValue)" } ?? "no candidate"))
    }
}

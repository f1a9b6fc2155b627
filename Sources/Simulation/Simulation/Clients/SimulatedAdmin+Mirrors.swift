internal import InternalRecords
internal import InvariantChecking
internal import Model
internal import PrivateMessages
internal import Wire

extension SimulatedAdmin {
    /// Sends a cluster mirror command to any broker, and repeats the command until `accept` returns true for its
    /// result.
    func execute(
        _ command: ClusterMirrorCommand, until accept: @escaping (ClusterMirrorResult) -> Bool
    ) {
        let action = ClusterMirrorAction(rawValue: command.actionCode) ?? .describe
        let handle = { [timeline] (result: ClusterMirrorResult) -> ErrorCode in
            if !result.message.isEmpty { timeline.add("admin: \(result.message)") }
            return accept(result) ? .none : .invalidRequest
        }
        if action == .describe {
            let request = DescribeClusterMirrorsRequest(mirrorName: command.mirrorName)
            perform("mirror command \(action)", request) { handle($0.result) }
        } else {
            let request = AlterClusterMirrorRequest(command: command)
            perform("mirror command \(action)", request) { handle($0.result) }
        }
    }
}

internal import InternalRecords
internal import Model
internal import Wire
internal import WireMessages

extension SimulatedAdmin {
    /// Sends a cluster mirror command to any broker, and repeats the command until `accept` returns true for its
    /// result.
    func execute(
        _ command: ClusterMirrorCommand, until accept: @escaping (ClusterMirrorResult) -> Bool
    ) {
        var request = DescribeClusterRequest()
        request.unknownTaggedFields = [command.field()]
        let action = ClusterMirrorAction(rawValue: command.actionCode) ?? .describe
        perform("mirror command \(action)", request) { [timeline] in
            do {
                guard let result = try ClusterMirrorResult(in: $0.unknownTaggedFields) else {
                    return .unsupportedVersion
                }
                if !result.message.isEmpty { timeline.add("admin: \(result.message)") }
                return accept(result) ? .none : .invalidRequest
            } catch {
                preconditionFailure("cannot decode the result of a mirror command: \(error)")
            }
        }
    }
}

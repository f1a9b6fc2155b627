internal import Controller
internal import KRaftServer
internal import Model
internal import RequestDispatch
internal import WireMessages

/// The handler for ElectLeaders (v0 to v2), which triggers partition leader elections. It runs on the active
/// controller.
///
/// - v0: elects preferred leaders only (KIP-183).
/// - v1: adds unclean elections and a top-level error code (KIP-460).
enum ElectLeadersHandler {
    private static let preferred: Int8 = 0
    private static let unclean: Int8 = 1

    static func handle(
        _ request: ElectLeadersRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (ElectLeadersResponse) -> Void
    ) {
        let kind = version == 0 ? preferred : request.electionType
        guard kind == preferred || kind == unclean else {
            completion(ElectLeadersResponse(errorCode: .invalidRequest))
            return
        }
        let partitions = request.topicPartitions?.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.topic, $0) }
        }
        driver.execute(commitTimeout: Duration(timeoutMs: request.timeoutMs)) { controller, _ in
            controller.electLeaders(of: partitions, isUnclean: kind == unclean)
        } completion: { outcome in
            completion(ElectLeadersResponse.make(outcome, to: request, version))
        }
    }
}

internal import Controller
internal import KRaftServer
internal import Model
internal import PrivateMessages

/// The handler for ReportDeletedTopics (v0), a private API. A broker uses it to report its copies of deleted topics to
/// the active controller (decision 0154).
enum ReportDeletedTopicsHandler {
    static func handle(
        _ request: ReportDeletedTopicsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (ReportDeletedTopicsResponse) -> Void
    ) {
        driver.execute { controller, _ throws(ControllerError) in
            try controller.reportDeletedTopics(
                request.report, by: BrokerID(request.brokerID),
                epoch: BrokerEpoch(request.brokerEpoch))
        } completion: { outcome in
            completion(ReportDeletedTopicsResponse(errorCode: outcome.rejection?.code ?? .none))
        }
    }
}

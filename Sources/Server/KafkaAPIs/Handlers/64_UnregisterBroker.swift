internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for UnregisterBroker (v0), which removes a broker's registration (KIP-631). It runs on the active
/// controller.
enum UnregisterBrokerHandler {
    static func handle(
        _ request: UnregisterBrokerRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (UnregisterBrokerResponse) -> Void
    ) {
        driver.execute { controller, _ throws(ControllerError) in
            try controller.unregisterBroker(BrokerID(request.brokerID))
        } completion: { outcome in
            let error = outcome.rejection
            completion(.init(errorCode: error?.code ?? .none, errorMessage: error?.message))
        }
    }
}

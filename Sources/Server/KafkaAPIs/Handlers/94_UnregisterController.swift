internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for UnregisterController (v0), which removes a controller's registration (KIP-1312). It runs on the
/// active controller.
enum UnregisterControllerHandler {
    static func handle(
        _ request: UnregisterControllerRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (UnregisterControllerResponse) -> Void
    ) {
        driver.execute { controller, _ throws(ControllerError) in
            try controller.unregisterController(BrokerID(request.controllerID))
        } completion: { outcome in
            let error = outcome.rejection
            completion(.init(errorCode: error?.code ?? .none, errorMessage: error?.message))
        }
    }
}

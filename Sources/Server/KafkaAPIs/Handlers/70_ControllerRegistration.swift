internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import WireMessages

/// The handler for ControllerRegistration (v0), with which a controller registers with the active controller (KIP-919).
enum ControllerRegistrationHandler {
    static func handle(
        _ request: ControllerRegistrationRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (ControllerRegistrationResponse) -> Void
    ) {
        guard let registration = registration(request) else {
            let message = "A listener or a feature range is invalid."
            completion(.init(errorCode: .invalidRequest, errorMessage: message))
            return
        }
        driver.execute { controller, _ throws(ControllerError) in
            try controller.registerController(registration)
        } completion: { outcome in
            let error = outcome.rejection
            completion(.init(errorCode: error?.code ?? .none, errorMessage: error?.message))
        }
    }

    private static func registration(
        _ request: ControllerRegistrationRequest
    ) -> ControllerRegistration? {
        guard request.controllerID >= 0 else { return nil }
        let endpoints = request.listeners.compactMap {
            Endpoint(registered: $0.name, $0.host, $0.port, $0.securityProtocol)
        }
        let features = request.features.compactMap {
            FeatureRange(registered: $0.name, $0.minSupportedVersion, $0.maxSupportedVersion)
        }
        guard endpoints.count == request.listeners.count else { return nil }
        guard features.count == request.features.count else { return nil }
        return ControllerRegistration(
            id: BrokerID(request.controllerID), incarnationID: request.incarnationID,
            endpoints: endpoints, features: features.sorted { $0.name < $1.name },
            isReadyToMigrate: request.zkMigrationReady)
    }
}

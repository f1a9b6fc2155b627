internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// The client that registers this controller's endpoints and features (KIP-919), like Kafka's
/// `ControllerRegistrationManager`. It sends the registration to each new active controller until the metadata contains
/// it. Confined to the metadata loop.
final class ControllerRegistrationManager {
    static let retryBackoff = Duration.milliseconds(500)

    private let node: Node
    private let loop: any EventLoop
    private let channel: ControllerChannel
    private let incarnationID: UUID
    private let image: () -> MetadataImage
    private var isInFlight = false
    private var isStopped = false

    init(node: Node, channel: ControllerChannel, image: @escaping () -> MetadataImage) {
        self.node = node
        self.channel = channel
        self.image = image
        loop = node.world.metadataLoop
        incarnationID = UUID.random { node.world.entropy.next() }
    }

    /// Sends the registration, unless the metadata already contains it or a request is in flight.
    func register() {
        let own = image().controller(node.configuration.nodeID)
        guard own?.incarnationID != incarnationID, !isInFlight, !isStopped else { return }
        isInFlight = true
        var request = ControllerRegistrationRequest()
        request.controllerID = node.configuration.nodeID.rawValue
        request.incarnationID = incarnationID
        request.listeners = node.boundConfiguration.advertisedControllerListeners.map {
            var listener = ControllerRegistrationRequest.Listener()
            listener.name = $0.listener
            listener.host = $0.host
            listener.port = $0.port
            listener.securityProtocol = $0.securityProtocol.rawValue
            return listener
        }
        request.features = SupportedFeatures.all.map {
            var feature = ControllerRegistrationRequest.Feature()
            feature.name = $0.name
            feature.minSupportedVersion = $0.levels.lowerBound
            feature.maxSupportedVersion = $0.levels.upperBound
            return feature
        }
        channel.send(request, versions: 0...0, timeout: .seconds(5)) { [weak self] in
            self?.handleResponse($0)
        }
    }

    private func handleResponse(_ result: Result<ControllerRegistrationResponse, PeerError>) {
        isInFlight = false
        if case .success(let response) = result, response.errorCode == .none { return }
        guard !isStopped else { return }
        if case .success(let response) = result, response.errorCode == .unsupportedVersion {
            // The metadata.version predates controller registration. This controller is merely missing from listings.
            return
        }
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in self?.register() }
    }

    func stop() { isStopped = true }
}

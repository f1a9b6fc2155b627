internal import Metadata
internal import Model

/// A collector for the endpoints of the leaders in a response. They save the client a Metadata request (KIP-951).
struct LeaderEndpoints {
    struct LeaderEndpoint {
        let id: BrokerID
        let host: String
        let port: Int32
        let rack: Identifier?
    }

    private let image: MetadataImage
    private let listener: String
    private(set) var endpoints: [LeaderEndpoint] = []

    init(image: MetadataImage, listener: String) {
        self.image = image
        self.listener = listener
    }

    mutating func add(_ leader: FetchPartitionResult.Leader?) {
        guard let id = leader?.id, id != .none, !endpoints.contains(where: { $0.id == id }) else {
            return
        }
        guard let endpoint = image.endpoint(of: id, on: listener) else { return }
        endpoints.append(
            LeaderEndpoint(
                id: id, host: endpoint.host, port: Int32(endpoint.port),
                rack: image.broker(id)?.rack))
    }
}

package import Metadata
package import Model

/// A collector for the endpoints of the leaders in a response. They save the client a Metadata request (KIP-951).
package struct LeaderEndpoints {
    package struct LeaderEndpoint {
        package let id: BrokerID
        package let host: String
        package let port: Int32
        package let rack: Identifier?
    }

    private let image: MetadataImage
    private let listener: String
    package private(set) var endpoints: [LeaderEndpoint] = []

    package init(image: MetadataImage, listener: String) {
        self.image = image
        self.listener = listener
    }

    package mutating func add(_ leader: FetchPartitionResult.Leader?) {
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

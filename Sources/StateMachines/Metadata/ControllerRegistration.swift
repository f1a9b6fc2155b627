public import Model

/// A controller's registration (KIP-919).
public struct ControllerRegistration: Equatable, Sendable {
    public let id: BrokerID
    public var incarnationID: UUID
    public var endpoints: [Endpoint]
    /// The feature levels that the controller supports, sorted by feature name.
    public var features: [FeatureRange]
    /// The ZooKeeper migration flag. It is preserved for older clusters and unused since Kafka 4.0.
    public var isReadyToMigrate: Bool

    public init(
        id: BrokerID, incarnationID: UUID, endpoints: [Endpoint], features: [FeatureRange],
        isReadyToMigrate: Bool = false
    ) {
        self.id = id
        self.incarnationID = incarnationID
        self.endpoints = endpoints
        self.features = features
        self.isReadyToMigrate = isReadyToMigrate
    }

    /// Returns the levels of `feature` that this controller supports, or `0...0` if it does not list the feature.
    public func range(of feature: String) -> ClosedRange<Int16> {
        features.first { $0.name == feature }?.levels ?? 0...0
    }
}

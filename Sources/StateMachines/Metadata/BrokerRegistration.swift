public import Model

/// A broker's registration, including later changes such as fencing. Kafka's class has the same name.
public struct BrokerRegistration: Equatable, Sendable {
    public let id: BrokerID
    /// The broker epoch: the offset of the registration record. A restarted broker gets a higher one.
    public var epoch: BrokerEpoch
    /// The incarnation id, which changes each time the broker process starts. It distinguishes a restart from a retried
    /// registration.
    public var incarnationID: UUID
    public var endpoints: [Endpoint]
    /// The feature levels that the broker supports, sorted by feature name.
    public var features: [FeatureRange]
    public var rack: Identifier?
    /// Whether the broker is fenced. A fenced broker leads no partition, leaves its ISRs and is hidden from clients.
    public var isFenced: Bool
    public var isInControlledShutdown: Bool
    /// The online log directories, in ascending order.
    public private(set) var directories: [DirectoryID]
    /// The registered directories that have gone offline, in ascending order. They may return with their data intact.
    public private(set) var offlineDirectories: [DirectoryID] = []
    /// The directories that accept no new replicas (KIP-1066), or nil until the broker has reported them.
    public var cordonedDirectories: [DirectoryID]?

    public init(
        id: BrokerID, epoch: BrokerEpoch, incarnationID: UUID, endpoints: [Endpoint],
        features: [FeatureRange], rack: Identifier?, isFenced: Bool,
        isInControlledShutdown: Bool = false, directories: [DirectoryID],
        cordonedDirectories: [DirectoryID]? = nil
    ) {
        self.id = id
        self.epoch = epoch
        self.incarnationID = incarnationID
        self.endpoints = endpoints
        self.features = features
        self.rack = rack
        self.isFenced = isFenced
        self.isInControlledShutdown = isInControlledShutdown
        self.directories = directories
        self.cordonedDirectories = cordonedDirectories
    }

    /// Whether the broker may lead partitions and join ISRs.
    public var isActive: Bool { !isFenced && !isInControlledShutdown }

    /// Whether the broker runs Martlet rather than Apache Kafka, as indicated by its `martlet` feature.
    public var isMartlet: Bool { features.contains { $0.name == FeatureName.martlet } }

    /// Whether the broker's static config lets it acknowledge records before they are fsynced.
    public var acknowledgesBeforeFlush: Bool {
        features.contains { $0.name == FeatureName.martletMemory }
    }

    /// Whether the broker restarted uncleanly, so that its logs must be compared with the other replicas before it
    /// leads a partition from outside the ISR.
    public var hasUnverifiedLogs: Bool {
        get { features.contains { $0.name == FeatureName.martletUnverified } }
        set {
            features.removeAll { $0.name == FeatureName.martletUnverified }
            guard newValue else { return }
            features.append(FeatureRange(FeatureName.martletUnverified, 0...1))
            features.sort { $0.name < $1.name }
        }
    }

    /// Returns the endpoint of the named listener.
    public func endpoint(of listener: String) -> Endpoint? {
        endpoints.first { $0.listener == listener }
    }

    /// Returns whether a replica in `directory` is usable. The ids `.unassigned` and `.migrating` count as online.
    public func hasOnline(_ directory: DirectoryID) -> Bool {
        if directory == .unassigned || directory == .migrating { return true }
        // A broker that registered before metadata.version 3.7-IV2 has no directories until it registers again.
        if directories.isEmpty, offlineDirectories.isEmpty { return directory != .lost }
        return directories.contains(directory)
    }

    /// Returns whether the broker registered the directory, whether it is online or offline.
    public func hasRegistered(_ directory: DirectoryID) -> Bool {
        directories.contains(directory) || offlineDirectories.contains(directory)
    }

    /// Marks the directories in `online`, which must be sorted, as online, and all other registered ones as offline.
    mutating func setOnline(_ online: [DirectoryID]) {
        offlineDirectories = registeredDirectories.filter { !online.contains($0) }
        directories = online
    }

    /// All registered directories, in ascending order.
    var registeredDirectories: [DirectoryID] {
        offlineDirectories.isEmpty
            ? directories : sorted((directories + offlineDirectories).map(\.uuid))
    }

    /// Returns the levels of `feature` that this broker supports, or `0...0` if it does not list the feature.
    public func range(of feature: String) -> ClosedRange<Int16> {
        features.first { $0.name == feature }?.levels ?? 0...0
    }
}

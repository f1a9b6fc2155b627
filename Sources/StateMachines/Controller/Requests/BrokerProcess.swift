public import Model

/// The description of its own process that a Martlet broker adds to its registration request.
public struct BrokerProcess: Hashable, Sendable {
    /// A random ID of this process. Unlike the incarnation ID, it is never stored, so no other process can inherit it.
    public var id: UUID
    /// True if the previous process shut down cleanly, according to every log directory.
    public var followsCleanShutdown: Bool
    /// True if a controller has found that this process duplicates the ID of a running broker.
    public var isDuplicate: Bool
    /// True if the log directories were last used on another host, at another path or with other listeners. They may
    /// be a copy of a running broker's directories.
    public var isRelocated: Bool

    public init(
        id: UUID, followsCleanShutdown: Bool, isDuplicate: Bool = false, isRelocated: Bool = false
    ) {
        self.isRelocated = isRelocated
        self.id = id
        self.followsCleanShutdown = followsCleanShutdown
        self.isDuplicate = isDuplicate
    }
}

/// A process whose registration was rejected because another process is registered with the same broker ID.
public struct RejectedProcess: Hashable, Sendable {
    /// The maximum number of rejected processes that the controller tracks and reports.
    public static let countMax = 32

    public let broker: BrokerID
    public let processID: UUID
    /// The host and port that the process advertises.
    public let address: String
    /// True if both processes are known to have run at the same time. Otherwise the rejected process may be a restart
    /// of the registered broker.
    public var isDuplicate: Bool

    public init(broker: BrokerID, processID: UUID, address: String, isDuplicate: Bool) {
        self.broker = broker
        self.processID = processID
        self.address = address
        self.isDuplicate = isDuplicate
    }
}

internal import Platform
internal import Ports
internal import Synchronization

/// The state shared by connections on all event loops: the thread pools for blocking work and each loop's
/// `EventLoopNetworkState`.
final class SharedTransportState: Sendable {
    let resolver = Resolver()
    let failedAddresses = FailedAddresses()
    let diskReads = DiskReadPools()
    let limits: TransportMemoryLimits
    let fileBuffers: FileBufferBudget

    private let networks = Mutex<[ObjectIdentifier: EventLoopNetworkState]>([:])

    init(limits: TransportMemoryLimits = .unlimited) {
        self.limits = limits
        fileBuffers = FileBufferBudget(limit: limits.fileBufferBytes)
    }

    func network(of loop: any EventLoop) -> EventLoopNetworkState {
        guard let loop = loop as? EpollLoop else {
            preconditionFailure("LinuxTransport requires an EpollLoop")
        }
        return networks.withLock { networks in
            if let network = networks[ObjectIdentifier(loop)] { return network }
            let network = EventLoopNetworkState(loop)
            network.arena.readBytesMax = limits.readBytesMax
            networks[ObjectIdentifier(loop)] = network
            return network
        }
    }
}

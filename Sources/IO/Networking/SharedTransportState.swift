internal import Platform
internal import Ports
internal import Synchronization

/// The state shared by connections on all event loops: the thread pools for blocking work and each loop's
/// `EventLoopNetworkState`.
final class SharedTransportState: Sendable {
    let resolver = Resolver()
    let failedAddresses = FailedAddresses()
    let diskReads = DiskReadPools()

    private let networks = Mutex<[ObjectIdentifier: EventLoopNetworkState]>([:])

    func network(of loop: any EventLoop) -> EventLoopNetworkState {
        guard let loop = loop as? EpollLoop else {
            preconditionFailure("LinuxTransport requires an EpollLoop")
        }
        return networks.withLock { networks in
            if let network = networks[ObjectIdentifier(loop)] { return network }
            let network = EventLoopNetworkState(loop)
            networks[ObjectIdentifier(loop)] = network
            return network
        }
    }
}

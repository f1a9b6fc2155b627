internal import Platform
internal import Ports
internal import Synchronization

/// The state shared by connections on all event loops: the thread pools for blocking work and each loop's
/// `LoopNetwork`.
final class NetworkServices: Sendable {
    let resolver = Resolver()
    let failedAddresses = FailedAddresses()
    let coldReads = ColdReads()

    private let networks = Mutex<[ObjectIdentifier: LoopNetwork]>([:])

    func network(of loop: any Loop) -> LoopNetwork {
        guard let loop = loop as? EpollLoop else {
            preconditionFailure("LinuxTransport requires an EpollLoop")
        }
        return networks.withLock { networks in
            if let network = networks[ObjectIdentifier(loop)] { return network }
            let network = LoopNetwork(loop)
            networks[ObjectIdentifier(loop)] = network
            return network
        }
    }
}

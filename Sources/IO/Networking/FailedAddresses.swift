internal import Synchronization

/// The addresses to which a connection failed recently. The next connection tries the other addresses of the same
/// name first, as Kafka's `ClusterConnectionStates` does. Usable from any thread.
final class FailedAddresses: Sendable {
    /// The maximum number of failed addresses that are remembered. The oldest failure is dropped first.
    static let countMax = 256

    /// The addresses that recently failed, as `address:port`, with the oldest failure first.
    private let failed = Mutex<[String]>([])

    func recordFailure(of address: String) {
        failed.withLock { failed in
            failed.removeAll { $0 == address }
            failed.append(address)
            if failed.count > Self.countMax { failed.removeFirst() }
        }
    }

    /// Sorts addresses for a connection attempt. Addresses that have not failed come first, in the resolver's order.
    /// Failed addresses follow, oldest failure first.
    func ordered(_ addresses: [SocketAddress]) -> [SocketAddress] {
        guard addresses.count > 1 else { return addresses }
        let failed = failed.withLock { $0 }
        let ranks = addresses.map { failed.firstIndex(of: $0.text) ?? -1 }
        return addresses.indices.sorted { (ranks[$0], $0) < (ranks[$1], $1) }.map { addresses[$0] }
    }
}

internal import Bytes
internal import InvariantChecking
internal import SimulatedIO

/// Observes a network that several simulated clusters share. Each cluster has its own invariant checker. This class
/// passes each request and its response to the checker of the cluster that handles the request.
final class ClusterObservers: NetworkObserver {
    private let checkers: [InvariantChecker]
    private var checkersByHost: [String: InvariantChecker] = [:]

    init(_ clusters: [SimulatedCluster]) {
        checkers = clusters.map(\.checker)
        for cluster in clusters {
            for node in cluster.nodes { checkersByHost[node.host] = cluster.checker }
        }
    }

    func requestArrived(_ frame: SharedBytes, at host: String, port: UInt16, connection: UInt64) {
        checkersByHost[host]?.requestArrived(frame, at: host, port: port, connection: connection)
    }

    func responseArrived(_ frame: SharedBytes, from host: String, port: UInt16, connection: UInt64)
    {
        checkersByHost[host]?.responseArrived(frame, from: host, port: port, connection: connection)
    }

    func connectionEnded(_ connection: UInt64) {
        for checker in checkers { checker.connectionEnded(connection) }
    }
}

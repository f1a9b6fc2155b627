internal import Bytes
internal import SimulatedIO

/// The observer of a network that several clusters share. It passes each frame to the checker of the cluster whose node
/// receives the request or sends the response.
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

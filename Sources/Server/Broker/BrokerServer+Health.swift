package import Health
internal import KafkaAPIs
internal import Model
package import Ports
internal import Replicas
internal import RequestDispatch
internal import ServerCore

extension BrokerServer {
    /// Returns this node's view of the cluster, as its metrics use it, but with its metadata even if that is stale. The
    /// simulator calls this method.
    ///
    /// - Parameter runOnLoop: Runs a closure synchronously on one of the node's event loops.
    package func observeHealth(runOnLoop: (any EventLoop, () -> Void) -> Void)
        -> ClusterObservations?
    {
        var parts: [ShardObservations] = []
        for shard in shards {
            runOnLoop(shard.loop) { parts.append(ShardObservations(of: shard.take())) }
        }
        var observations: ClusterObservations?
        runOnLoop(cluster.loop) {
            observations = ClusterObservations(
                of: node, NodeObservations(of: node, brokerStorage, parts, on: cluster.loop),
                ControlPlaneObservations(of: cluster.take(), node), includesMetadata: true,
                at: cluster.loop.now)
        }
        return observations
    }
}

package import Health
internal import KafkaAPIs
internal import Model
package import Ports
internal import Replicas
internal import RequestDispatch
internal import ServerCore

extension BrokerServer {
    /// Returns the cluster state from which this node computes its health metrics, for the simulator. Unlike the
    /// metrics, the result includes the node's metadata even if that metadata is stale.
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

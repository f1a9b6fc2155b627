package import Health
internal import KafkaAPIs
internal import Model
package import Ports
internal import Replicas
internal import RequestDispatch
internal import ServerCore

extension BrokerServer {
    /// Returns this node's view of the cluster's health, for use by the simulator.
    ///
    /// The node computes its health metrics from the same data, with one difference: the metrics ignore stale cluster
    /// metadata, but this method always includes the metadata.
    ///
    /// - Parameter runOnLoop: Runs a closure synchronously on one of the node's event loops.
    package func observeHealth(runOnLoop: (any EventLoop, () -> Void) -> Void)
        -> ClusterHealthData?
    {
        var parts: [ShardHealthData] = []
        for shard in shards {
            runOnLoop(shard.loop) { parts.append(ShardHealthData(of: shard.take())) }
        }
        var healthData: ClusterHealthData?
        runOnLoop(cluster.loop) {
            healthData = ClusterHealthData(
                of: node, NodeHealthData(of: node, brokerStorage, parts, on: cluster.loop),
                ControlPlaneHealthData(of: cluster.take(), node), includesMetadata: true,
                at: cluster.loop.now)
        }
        return healthData
    }
}

package import Health
internal import KafkaAPIs
internal import Model
package import Ports
internal import Replicas
internal import RequestDispatch
internal import ServerCore

extension BrokerServer {
    /// Returns the cluster state from which this node computes its health metrics. The simulator calls this method. The
    /// result includes the node's metadata even if that metadata is stale, whereas the metrics ignore stale metadata.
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

internal import Bytes
internal import InvariantChecking
internal import Model
internal import SimulatedIO
internal import Wire
internal import WireMessages

/// Faults that are timed to coincide with an AlterPartition request that expands an ISR. The request and its response
/// are in flight for about a millisecond, so random faults would rarely hit them.
extension FaultInjector {
    /// The minimum interval between two faults that target an ISR expansion, which lets the ISRs recover.
    private static let isrFaultInterval = Duration.milliseconds(1_500)

    /// Called when a client or node sends `bytes` on `connection`. May inject a fault if they are an AlterPartition
    /// request that expands an ISR.
    func requestSent(_ bytes: SharedBytes, by connection: SimulatedConnection) {
        guard connection.port == NodeLayout.controllerPort, !isOver,
            cluster.time.now >= nextISRFaultTime,
            let (leader, joiner) = expansion(in: bytes)
        else { return }
        if faults.contains(.laggingMetadata), cluster.isChosen(oneIn: 2) {
            return delayMetadata(of: joiner)
        }
        guard faults.contains(.isrExpansionFailure), cluster.randomInt(0...1) == 0 else {
            return
        }
        faultCount += 1
        injectedFaults.insert(.isrExpansionFailure)
        nextISRFaultTime = cluster.time.now + Self.isrFaultInterval
        if cluster.randomInt(0...1) == 0 {
            delayRequest(of: leader, on: connection, about: joiner)
        } else {
            dropResponse(to: leader, on: connection, about: joiner)
        }
    }

    /// Delays the metadata updates of a follower that is joining the ISR. The follower is then in the ISR although its
    /// own metadata does not show that yet.
    private func delayMetadata(of joiner: SimulatedNode) {
        let delay = Duration.milliseconds(cluster.randomInt(500...2_000))
        cluster.timeline.add(
            "node \(joiner.id.rawValue) joins an ISR; metadata delayed by \(delay)")
        injectedFaults.insert(.laggingMetadata)
        nextISRFaultTime = cluster.time.now + Self.isrFaultInterval
        cluster.delayMetadata(to: joiner, by: delay)
    }

    /// Delays an AlterPartition request and crashes the joining follower, so its broker epoch is stale when the request
    /// arrives (KIP-903).
    private func delayRequest(
        of leader: SimulatedNode, on connection: SimulatedConnection, about joiner: SimulatedNode
    ) {
        let delay = Duration.milliseconds(cluster.randomInt(400...2_500))
        cluster.timeline.add(
            "node \(leader.id.rawValue) adds \(joiner.id.rawValue) to an ISR; request delayed by \(delay)"
        )
        connection.delay(until: cluster.time.now + delay)
        scheduleFault { [self] in
            switch cluster.randomInt(0...2) {
            case 0: replaceDisk(of: joiner)
            case 1: losePower(joiner)
            default: break
            }
            joiner.kill()
            start(joiner, after: .milliseconds(cluster.randomInt(5...1_500)))
        }
    }

    /// Drops the AlterPartition response and delays the leader's metadata, while the joining follower immediately
    /// starts to lag. The leader must count the follower as an ISR member without knowing that the controller added it
    /// (KIP-497).
    private func dropResponse(
        to leader: SimulatedNode, on connection: SimulatedConnection, about joiner: SimulatedNode
    ) {
        let delay = Duration.milliseconds(cluster.randomInt(200...900))
        cluster.timeline.add(
            "node \(leader.id.rawValue) adds \(joiner.id.rawValue) to an ISR; the response is dropped"
        )
        let network = cluster.network
        network.delayAll(
            from: connection.remoteHost, to: leader.host, port: connection.port, by: delay)
        network.delayAll(
            from: leader.host, to: joiner.host, port: NodeLayout.brokerPort, by: delay * 2)
        cluster.time.schedule(after: .milliseconds(cluster.randomInt(5...50))) {
            connection.closeSilently()
        }
    }

    /// Runs `injectFault` after a short delay, because the AlterPartition request is sent in the middle of a node's
    /// event loop iteration.
    private func scheduleFault(_ injectFault: @escaping () -> Void) {
        cluster.time.schedule(after: cluster.time.microseconds(1...2_000)) { [weak self] in
            if self?.isOver == false { injectFault() }
        }
    }

    /// Returns the leader and the joining follower if `frame` is an AlterPartition request that expands an ISR.
    private func expansion(in frame: SharedBytes) -> (SimulatedNode, SimulatedNode)? {
        guard frame.count > 8,
            frame.integer(at: 4, as: Int16.self) == ApiKey.alterPartition.rawValue
        else { return nil }
        let request: AlterPartitionRequest
        do throws(DecodeError) {
            var reader = ByteReader(frame.suffix(from: 4))
            let header = try RequestHeader(request: &reader)
            request = try AlterPartitionRequest(from: &reader, version: header.requestApiVersion)
        } catch {
            preconditionFailure("cannot decode a node's AlterPartition request: \(error)")
        }
        for topic in request.topics {
            for partitionData in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), partitionData.partitionIndex)
                let inSync = cluster.checker.inSync(key)
                let members = partitionData.newISRWithEpochs.map { BrokerID($0.brokerID) }
                guard !inSync.isEmpty, let joiner = members.first(where: { !inSync.contains($0) })
                else { continue }
                return (cluster[Int(request.brokerID)], cluster[Int(joiner.rawValue)])
            }
        }
        return nil
    }
}

internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// Faults that come while a leader asks the controller to take a follower into an ISR. Question and answer are on their
/// way for a millisecond, which chance alone hardly ever meets.
extension Nemesis {
    /// Between two of them ISRs have time to become whole.
    private static let calm = Duration.milliseconds(1_500)

    /// A client or a node has given `bytes` to its connection `line`.
    func requestLeaves(_ bytes: SharedBytes, by line: SimulatedConnection) {
        guard line.port == SimulatedNode.controllerPort, !isOver, cluster.time.now >= calmUntil,
            let (leader, joiner) = expansion(in: bytes), cluster.draw(0...1) == 0
        else { return }
        faultCount += 1
        calmUntil = cluster.time.now + Self.calm
        if cluster.draw(0...1) == 0 {
            delayQuestion(of: leader, on: line, about: joiner)
        } else {
            loseAnswer(to: leader, on: line, about: joiner)
        }
    }

    /// The question is late, and the follower that it names is another by then, or none (KIP-903).
    private func delayQuestion(
        of leader: SimulatedNode, on line: SimulatedConnection, about joiner: SimulatedNode
    ) {
        let delay = Duration.milliseconds(cluster.draw(400...2_500))
        cluster.timeline.add(
            "node \(leader.id.rawValue) asks for \(joiner.id.rawValue) in an ISR, \(delay) late")
        line.delay(until: cluster.time.now + delay)
        soon { [self] in
            switch cluster.draw(0...2) {
            case 0: replaceDisk(of: joiner)
            case 1: losePower(joiner)
            default: break
            }
            joiner.kill()
            cluster.time.schedule(after: .milliseconds(cluster.draw(5...1_500))) { joiner.start() }
        }
    }

    /// The controller takes the follower in, which falls behind at once. The leader loses the answer, and hears late of
    /// the metadata: it must count on a member of which it does not know (KIP-497).
    private func loseAnswer(
        to leader: SimulatedNode, on line: SimulatedConnection, about joiner: SimulatedNode
    ) {
        let delay = Duration.milliseconds(cluster.draw(200...900))
        cluster.timeline.add(
            "node \(leader.id.rawValue) asks for \(joiner.id.rawValue) in an ISR, and is not answered"
        )
        let network = cluster.network
        network.delayAll(from: line.remoteHost, to: leader.host, port: line.port, by: delay)
        network.delayAll(
            from: leader.host, to: joiner.host, port: SimulatedNode.brokerPort, by: delay * 2)
        cluster.time.schedule(after: .milliseconds(cluster.draw(5...50))) { line.vanish() }
    }

    /// Not at once: the question leaves in the middle of somebody's turn.
    private func soon(_ strike: @escaping () -> Void) {
        cluster.time.schedule(after: cluster.time.microseconds(1...2_000)) { [weak self] in
            if self?.isOver == false { strike() }
        }
    }

    /// Who asks for whom, if the frame is an AlterPartition that makes an ISR larger.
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
            preconditionFailure("a node writes requests that can be read: \(error)")
        }
        for topic in request.topics {
            for asked in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), asked.partitionIndex)
                let inSync = cluster.checker.inSync(key)
                let members = asked.newISRWithEpochs.map { BrokerID($0.brokerID) }
                guard !inSync.isEmpty, let joiner = members.first(where: { !inSync.contains($0) })
                else { continue }
                return (cluster[Int(request.brokerID)], cluster[Int(joiner.rawValue)])
            }
        }
        return nil
    }
}

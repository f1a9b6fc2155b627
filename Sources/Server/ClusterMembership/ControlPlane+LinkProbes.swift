internal import Configuration
internal import Health
internal import KRaftServer
internal import Metadata
package import Model
internal import Ports
package import Raft
internal import ServerCore

extension ControlPlane {
    /// The timeout of a link probe. It is long enough for TLS and SASL over a slow network.
    private static let linkProbeTimeout = Duration.seconds(20)

    /// The address of each voter. If the quorum provides no address, the value has the addresses of the registered
    /// controllers instead. This happens if the quorum is static and the broker is configured with only
    /// `controller.quorum.bootstrap.servers`.
    package var controllerAddresses: [BrokerID: QuorumAddress] {
        let listeners = node.configuration.controllerListenerNames
        var addresses: [BrokerID: QuorumAddress] = [:]
        for voter in quorum.raft.voters.voters {
            addresses[voter.key.id] = VoterSet.address(in: voter.endpoints, listeners: listeners)
        }
        guard addresses.isEmpty else { return addresses }
        for controller in publisher.image.allControllers {
            addresses[controller.id] = controller.endpoints.first {
                listeners.contains($0.listener)
            }
            .map { QuorumAddress(host: $0.host, port: $0.port) }
        }
        return addresses
    }

    /// Starts a link probe to every voter, and on a broker also to every unfenced broker. A node that a probe has
    /// reached since `cutoff` is not probed again. The results go to `NodeHealth`.
    package func probeLinks(since cutoff: Instant) {
        let (peers, node, now) = (linkPeers, node, loop.clock)
        let targets = peers.map(\.target)
        let due = Set(node.health.withLinkProbes { $0.start(targets, since: cutoff, at: now) })
        for (target, address) in peers where due.contains(target) {
            PeerProber.connect(
                from: node, to: target.id, target.listener, at: address,
                timeout: Self.linkProbeTimeout
            ) { _, error in
                let outcome = error.map { LinkProbe.Outcome(failure: "\($0)") } ?? .connected
                node.health.withLinkProbes { $0.probeEnded(target, startedAt: now, outcome) }
            }
        }
    }

    private var linkPeers: [(target: LinkProbe.Target, address: QuorumAddress)] {
        var peers = controllerAddresses.sorted { $0.key < $1.key }.map {
            (id: $0.key, listener: UnreachablePeer.Listener.controller, address: $0.value)
        }
        for broker in publisher.image.allBrokers
        where node.configuration.isBroker && !broker.isFenced {
            guard let endpoint = broker.endpoint(of: node.configuration.interBrokerListener) else {
                continue
            }
            let address = QuorumAddress(host: endpoint.host, port: endpoint.port)
            peers.append((broker.id, .broker, address))
        }
        return peers.filter { $0.id != node.configuration.nodeID }.map { id, listener, address in
            let text = "\(address.host):\(address.port)"
            return (LinkProbe.Target(id: id, listener: listener, address: text), address)
        }
    }
}

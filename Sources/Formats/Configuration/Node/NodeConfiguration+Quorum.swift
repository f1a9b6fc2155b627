internal import Model

extension NodeConfiguration.NodeConfigurationParser {
    /// Reads the static voters or the quorum bootstrap servers, and checks them against this node's roles (KR-24).
    mutating func readQuorum() {
        let votersName = "controller.quorum.voters"
        for entry in settings.list(votersName) {
            guard let voter = StaticVoter(entry) else {
                reject(votersName, allowed: "id@host:port,… (\(entry) is malformed)")
                continue
            }
            if voters.contains(where: { $0.id == voter.id }) {
                reject(
                    votersName, allowed: "a list that contains id \(voter.id.rawValue) only once")
                continue
            }
            voters.append(voter)
        }
        let serversName = "controller.quorum.bootstrap.servers"
        for entry in settings.list(serversName) {
            guard let server = HostAndPort(controller: entry) else {
                reject(serversName, allowed: "host:port,… (\(entry) is malformed)")
                continue
            }
            bootstrapServers.append(server)
        }
        checkMembership(votersName)
        let autoJoin = "controller.quorum.auto.join.enable"
        if isBroker, !isController, settings.flag(autoJoin) {
            reject(autoJoin, allowed: "false, because this node is not a controller")
        }
        if voters.isEmpty, bootstrapServers.isEmpty, !wasRejected(votersName),
            !wasRejected(serversName)
        {
            reject(
                serversName,
                allowed: "host:port,… of the controllers, unless \(votersName) lists them")
        }
    }

    private mutating func checkMembership(_ votersName: String) {
        guard !voters.isEmpty, !wasRejected("node.id"), !wasRejected("process.roles") else {
            return
        }
        let ownVoter = voters.first { $0.id == nodeID }
        if isController, ownVoter == nil {
            reject(
                votersName,
                allowed:
                    "a list that includes node \(nodeID.rawValue), because this node is a controller"
            )
        }
        if !isController, ownVoter != nil {
            reject(
                votersName,
                allowed:
                    "a list without node \(nodeID.rawValue), because this node is not a controller")
        }
        guard isController, let ownVoter, let name = controllerListenerNames.first,
            let listener = listeners.first(where: { $0.listener == name }), listener.port != 0
        else { return }
        let advertisedPort = advertised.first { $0.listener == name }?.port
        if ownVoter.address.port != listener.port, ownVoter.address.port != advertisedPort {
            warn(
                votersName,
                "lists port \(ownVoter.address.port) for this node, but its listener \(name) uses port "
                    + "\(listener.port)")
        }
    }
}

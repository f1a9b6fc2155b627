internal import Model

extension NodeConfiguration.Draft {
    /// Reads the static voters or the quorum bootstrap servers, and checks them against this node's roles (KR-24).
    mutating func readQuorum() {
        let votersName = "controller.quorum.voters"
        for entry in settings.list(votersName) {
            guard let voter = StaticVoter(entry) else {
                refuse(votersName, allowed: "id@host:port,… (\(entry) is malformed)")
                continue
            }
            if voters.contains(where: { $0.id == voter.id }) {
                refuse(votersName, allowed: "a list that contains id \(voter.id.rawValue) only once")
                continue
            }
            voters.append(voter)
        }
        let serversName = "controller.quorum.bootstrap.servers"
        for entry in settings.list(serversName) {
            guard let server = HostAndPort(controller: entry) else {
                refuse(serversName, allowed: "host:port,… (\(entry) is malformed)")
                continue
            }
            bootstrapServers.append(server)
        }
        checkMembership(votersName)
        if voters.isEmpty, bootstrapServers.isEmpty, !wasRefused(votersName),
            !wasRefused(serversName)
        {
            refuse(
                serversName,
                allowed: "host:port,… of the controllers, unless \(votersName) lists them")
        }
    }

    private mutating func checkMembership(_ votersName: String) {
        guard !voters.isEmpty, !wasRefused("node.id"), !wasRefused("process.roles") else { return }
        let own = voters.first { $0.id == nodeID }
        if isController, own == nil {
            refuse(
                votersName,
                allowed: "a list that includes node \(nodeID.rawValue), because this node is a controller")
        }
        if !isController, own != nil {
            refuse(
                votersName,
                allowed: "a list without node \(nodeID.rawValue), because this node is not a controller")
        }
        guard isController, let own, let name = controllerListenerNames.first,
            let listener = listeners.first(where: { $0.listener == name }), listener.port != 0
        else { return }
        let advertisedPort = advertised.first { $0.listener == name }?.port
        if own.address.port != listener.port, own.address.port != advertisedPort {
            warn(
                votersName,
                "lists port \(own.address.port) for this node, but its listener \(name) uses port "
                    + "\(listener.port)")
        }
    }
}

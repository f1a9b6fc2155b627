internal import Model

extension NodeConfiguration.NodeConfigurationParser {
    /// Reads and validates the listeners, their security protocols, the advertised listeners, and the inter-broker and
    /// controller listener names.
    mutating func readListeners() {
        controllerListenerNames = settings.list("controller.listener.names").map { $0.uppercased() }
        if controllerListenerNames.isEmpty, !wasRejected("controller.listener.names") {
            reject("controller.listener.names", allowed: "at least one listener name")
        }
        let protocols = readProtocolMap()
        let addresses = readAddresses("listeners")
        checkNames(addresses)
        checkRoles(addresses)
        listeners = addresses.compactMap { endpoint($0, protocols) }
        // A broker connects to controllers through the first controller listener, so that name needs a security
        // protocol even though the broker does not listen on it.
        if let name = controllerListenerNames.first, !addresses.contains(where: { $0.name == name })
        {
            _ = security(of: name, protocols)
        }
        checkEarlyListeners(addresses)
        readAdvertised(addresses, protocols)
        readInterBrokerListener()
    }

    /// Parses `listener.security.protocol.map`. If it is not configured, controller listeners default to PLAINTEXT.
    private mutating func readProtocolMap() -> [String: SecurityProtocol] {
        let setting = "listener.security.protocol.map"
        var map: [String: SecurityProtocol] = [:]
        for entry in settings.list(setting) {
            let parts = entry.split(separator: ":").map { String($0).trimmed }
            guard parts.count == 2,
                let known = SecurityProtocol.allCases.first(where: {
                    $0.name == parts[1].uppercased()
                })
            else {
                reject(
                    setting,
                    allowed: "NAME:PROTOCOL,… with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
                break
            }
            map[parts[0].uppercased()] = known
        }
        if settings.fromFile[setting] == nil {
            for name in controllerListenerNames where map[name] == nil { map[name] = .plaintext }
        }
        return map
    }

    private mutating func readAddresses(_ setting: String) -> [ListenerAddress] {
        var addresses: [ListenerAddress] = []
        for entry in settings.list(setting) {
            guard let address = ListenerAddress(entry) else {
                reject(setting, allowed: "NAME://host:port,… (\(entry) is malformed)")
                continue
            }
            addresses.append(address)
        }
        return addresses
    }

    private mutating func checkNames(_ addresses: [ListenerAddress]) {
        for (index, address) in addresses.enumerated() {
            let earlier = addresses[..<index]
            if earlier.contains(where: { $0.name == address.name }) {
                reject("listeners", allowed: "a list that contains \(address.name) only once")
            }
            // An IPv4 and an IPv6 address may share a port. Port 0 never conflicts, because it selects a free port.
            let clash = earlier.first {
                $0.port == address.port && address.port != 0
                    && !($0.host.contains(":") != address.host.contains(":")
                        && !$0.host.isEmpty && !address.host.isEmpty)
                    && ($0.host == address.host || HostAndPort(host: $0.host, port: 0).isWildcard
                        || HostAndPort(host: address.host, port: 0).isWildcard)
            }
            if let clash {
                reject(
                    "listeners",
                    allowed:
                        "a list in which \(clash.name) and \(address.name) do not share port \(address.port)"
                )
            }
        }
    }

    /// Checks that the node has the listeners that its roles require, and no listeners for other roles (KR-24).
    private mutating func checkRoles(_ addresses: [ListenerAddress]) {
        let names = addresses.map(\.name)
        let controllers = names.filter(isControllerListener)
        if isController {
            for name in controllerListenerNames where !names.contains(name) {
                reject(
                    "listeners",
                    allowed:
                        "a list that includes \(name) from controller.listener.names, because this "
                        + "node is a controller")
            }
        } else if let name = controllers.first {
            reject(
                "listeners",
                allowed:
                    "a list without \(name) from controller.listener.names, because this node is not a controller"
            )
        }
        if isController, !isBroker, let other = names.first(where: { !isControllerListener($0) }) {
            reject(
                "listeners",
                allowed:
                    "limited to controller.listener.names (without \(other)), because this node is "
                    + "not a broker")
        }
        if isBroker, controllers.count == names.count {
            reject(
                "listeners",
                allowed:
                    "a list with a listener that is not in controller.listener.names, because this "
                    + "node is a broker")
        }
    }

    private mutating func endpoint(
        _ address: ListenerAddress, _ protocols: [String: SecurityProtocol]
    ) -> Endpoint? {
        security(of: address.name, protocols).map {
            Endpoint(
                listener: address.name, host: address.host, port: address.port, securityProtocol: $0
            )
        }
    }

    /// Returns a listener's security protocol. If it has none, records an error and returns nil.
    private mutating func security(
        of listener: String, _ protocols: [String: SecurityProtocol]
    ) -> SecurityProtocol? {
        guard let security = protocols[listener] else {
            reject(
                "listener.security.protocol.map",
                allowed: "a map with a security protocol for the listener \(listener)")
            return nil
        }
        securityProtocols[listener] = security
        return security
    }

    private mutating func checkEarlyListeners(_ addresses: [ListenerAddress]) {
        let setting = "early.start.listeners"
        let names = addresses.map(\.name) + controllerListenerNames
        for name in settings.list(setting) where !names.contains(name.uppercased()) {
            reject(
                setting,
                allowed: "names from listeners or controller.listener.names (\(name) is in neither)"
            )
        }
    }

    /// Derives the advertised endpoints as `KafkaConfig` does. An empty host becomes the canonical host name.
    private mutating func readAdvertised(
        _ addresses: [ListenerAddress], _ protocols: [String: SecurityProtocol]
    ) {
        let setting = "advertised.listeners"
        let isExplicit = settings.fromFile[setting] != nil
        let explicit = isExplicit ? readAddresses(setting) : []
        for (index, address) in explicit.enumerated()
        where explicit[..<index].contains(where: { $0.name == address.name }) {
            reject(setting, allowed: "a list that contains \(address.name) only once")
        }
        for address in isExplicit ? explicit : addresses
        where isBroker && !isControllerListener(address.name) {
            guard addresses.contains(where: { $0.name == address.name }) else {
                reject(setting, allowed: "a subset of listeners, without \(address.name)")
                continue
            }
            // Kafka starts with a listener on [::] and no advertised.listeners, but not with one on 0.0.0.0.
            let isDerived = !isExplicit && address.isWildcard && address.host.contains(":")
            advertise(isDerived ? address.withoutHost : address, protocols)
        }
        for name in controllerListenerNames
        where !advertised.contains(where: { $0.listener == name }) {
            guard let listener = addresses.first(where: { $0.name == name }) else { continue }
            advertise(
                explicit.first { $0.name == name } ?? defaultAdvertisedAddress(of: listener),
                protocols)
        }
    }

    /// Returns the advertised address of a controller listener that is missing from `advertised.listeners`. If the
    /// first controller listener binds all addresses, it advertises this node's entry in `controller.quorum.voters`.
    private func defaultAdvertisedAddress(of listener: ListenerAddress) -> ListenerAddress {
        guard listener.isWildcard else { return listener }
        let voters = settings.list("controller.quorum.voters").compactMap { StaticVoter($0) }
        guard listener.name == controllerListenerNames.first,
            let own = voters.first(where: { $0.id == nodeID })?.address, !own.isWildcard
        else { return listener.withoutHost }
        return ListenerAddress(name: listener.name, host: own.host, port: own.port)
    }

    private mutating func advertise(
        _ address: ListenerAddress, _ protocols: [String: SecurityProtocol]
    ) {
        // Kafka rejects only the IPv4 wildcard. Clients on the same host can connect to an advertised [::].
        guard address.host != "0.0.0.0" else {
            return reject(
                "advertised.listeners",
                allowed: "a routable host, not the wildcard address \(address.host)")
        }
        guard let security = protocols[address.name] else { return }
        let host = address.host.isEmpty ? hostName : address.host
        advertised.append(
            Endpoint(
                listener: address.name, host: host, port: address.port, securityProtocol: security))
    }

    private mutating func readInterBrokerListener() {
        let name = "inter.broker.listener.name"
        if settings.fromFile[name] != nil,
            settings.fromFile["security.inter.broker.protocol"] != nil
        {
            reject(
                "security.inter.broker.protocol", allowed: "unset when \(name) is set")
        }
        let chosen = settings.text(name) ?? settings.text("security.inter.broker.protocol")
        interBrokerListener = (chosen ?? "").uppercased()
        guard isBroker else { return }
        let names = advertised.map(\.listener).filter { !isControllerListener($0) }
        if isControllerListener(interBrokerListener) {
            reject(name, allowed: "a listener that is not in controller.listener.names")
        } else if names.isEmpty {
            // Do not report a follow-up error if a listener setting was already rejected.
            let sources = ["listeners", "advertised.listeners", "listener.security.protocol.map"]
            guard !sources.contains(where: wasRejected) else { return }
            reject(
                "advertised.listeners",
                allowed: "a list with a listener that is not in controller.listener.names, because "
                    + "this node is a broker")
        } else if !names.contains(interBrokerListener) {
            problems.append(
                ConfigError(
                    name, value: settings.fromFile[name] ?? interBrokerListener,
                    allowed: "one of the advertised listeners, \(names.joined(separator: ", "))"))
        }
    }
}

extension ListenerAddress {
    fileprivate var isWildcard: Bool { HostAndPort(host: host, port: port).isWildcard }
    fileprivate var withoutHost: ListenerAddress {
        ListenerAddress(name: name, host: "", port: port)
    }
}

extension NodeConfiguration {
    /// Returns true if the controller listener `name` accepts connections before the ACLs are loaded.
    public func startsEarly(_ name: String) -> Bool {
        let setting = "early.start.listeners"
        guard settings.hasAuthorizer, settings.text(setting) != nil else { return true }
        return settings.list(setting).contains { $0.uppercased() == name }
    }
}

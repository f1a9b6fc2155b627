internal import Model

extension NodeConfiguration.NodeConfigurationParser {
    /// Validates the constraints between settings that are each valid individually.
    mutating func checkCrossSettingConstraints() {
        checkBrokerSessionTimeout()
        for (lesser, greater) in Self.ordered {
            guard !wasRejected(lesser), !wasRejected(greater) else { continue }
            let most = settings.int(greater)
            if settings.int(lesser) > most {
                let blamed = settings.fromFile[lesser] == nil ? greater : lesser
                let bound =
                    blamed == lesser
                    ? "at most \(greater), \(most)" : "at least \(lesser), \(settings.int(lesser))"
                reject(blamed, allowed: bound)
            }
        }
        for name in ["log.retention.ms", "log.retention.minutes", "log.retention.hours"] {
            if let text = settings.fromFile[name], let value = Int(text), value == 0 || value < -1 {
                reject(name, allowed: "more than 0, or -1 for no limit")
            }
        }
        let queued = settings.int("queued.max.request.bytes")
        if queued > 0, queued < settings.int("socket.request.max.bytes") {
            reject(
                "queued.max.request.bytes",
                allowed: "at least socket.request.max.bytes, or -1 for no limit")
        }
        if isBroker,
            settings.int("min.insync.replicas") > settings.int("default.replication.factor"),
            settings.fromFile["min.insync.replicas"] != nil
        {
            warn(
                "min.insync.replicas",
                "exceeds default.replication.factor. Topics with the default factor will reject acks=all writes."
            )
        }
        for name in ["http.listener", "metrics.listener"] {
            let address = settings.text(name) ?? ""
            if !address.isEmpty, HostAndPort(address, mayBeBlank: true) == nil {
                reject(name, allowed: "host:port, or empty to disable the endpoint")
            }
        }
    }

    /// Pairs of settings in which the first value must not exceed the second.
    private static let ordered = [
        ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
        ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
        ("group.min.session.timeout.ms", "group.max.session.timeout.ms"),
        ("group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"),
        ("group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
        ("group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"),
        ("group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
        ("group.share.min.heartbeat.interval.ms", "group.share.heartbeat.interval.ms"),
        ("group.share.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
        ("group.share.min.session.timeout.ms", "group.share.session.timeout.ms"),
        ("group.share.session.timeout.ms", "group.share.max.session.timeout.ms"),
        ("group.streams.min.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms"),
        ("group.streams.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"),
        ("group.streams.min.session.timeout.ms", "group.streams.session.timeout.ms"),
        ("group.streams.session.timeout.ms", "group.streams.max.session.timeout.ms"),
        ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
        ("group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"),
        ("group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"),
        ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ]

    /// Checks that the broker session timeout covers at least three heartbeat intervals.
    private mutating func checkBrokerSessionTimeout() {
        let name = "broker.session.timeout.ms"
        guard settings.fromFile[name] != nil, !wasRejected(name),
            !wasRejected("broker.heartbeat.interval.ms")
        else { return }
        let least = 3 * settings.int("broker.heartbeat.interval.ms")
        if settings.int(name) < least {
            reject(
                name,
                allowed: "at least three times broker.heartbeat.interval.ms, \(least)")
        }
    }

    /// Checks that nodes are authorized to send requests to each other, because the cluster cannot form otherwise. On a
    /// listener without authentication, a node's principal is anonymous.
    private mutating func checkAuthorizer() {
        guard settings.hasAuthorizer else { return }
        guard settings.text("authorizer.class.name") == NodeConfiguration.standardAuthorizer else {
            reject("authorizer.class.name", allowed: NodeConfiguration.standardAuthorizer)
            return
        }
        let isOpen = settings.flag("allow.everyone.if.no.acl.found")
        let superUsers = NodeConfiguration.principals(in: settings.text("super.users") ?? "")
        if let wrong = superUsers.first(where: { !$0.utf8.contains(UInt8(ascii: ":")) }) {
            reject(
                "super.users", allowed: "names like User:ann, separated by semicolons; not \(wrong)"
            )
            return
        }
        guard !isOpen else { return }
        for (listener, principal) in nodePrincipals where !superUsers.contains(principal) {
            reject(
                "super.users",
                allowed:
                    "a list that includes \(principal), the principal that nodes use on the listener "
                    + "\(listener); or set allow.everyone.if.no.acl.found=true")
            return
        }
    }

    /// This node's principal on each inter-node listener. A listener is omitted if the principal cannot be derived from
    /// the configuration.
    private var nodePrincipals: [(listener: String, principal: Identifier)] {
        var found: [(listener: String, principal: Identifier)] = []
        for listener in nodeListeners {
            switch securityProtocols[listener] {
            case .plaintext: found.append((listener, AclBinding.anonymous))
            case .saslPlaintext, .saslSSL:
                guard let user = interNodeUser(on: listener) else { continue }
                found.append((listener, "User:\(user)"))
            case .ssl where settings.text("ssl.client.auth", of: listener) == "none":
                found.append((listener, AclBinding.anonymous))
            // The principal comes from the client certificate, which is not read here.
            case .ssl, nil: continue
            }
        }
        return found
    }

    /// Rejects unsupported features. Ignoring them would silently weaken security or data retention.
    mutating func checkUnsupportedFeatures() {
        checkAuthorizer()
        let metadataManager = "remote.log.metadata.manager.class.name"
        if settings.isTieredStorageEnabled,
            settings.text(metadataManager) != SettingTables.broker(metadataManager)?.defaultText
        {
            reject(
                metadataManager,
                allowed: "unset, because only the topic-based metadata manager is supported")
        }
        for name in ["create.topic.policy.class.name", "alter.config.policy.class.name"]
        where settings.text(name) != nil {
            reject(name, allowed: "unset, because policies are not supported yet")
        }
        // ACLs that were written for the principals of a custom builder would match other users, or none.
        for (name, value) in settings.fromFile.sorted(by: { $0.key < $1.key })
        where name.hasSuffix("principal.builder.class") && !value.isEmpty
            && !value.hasSuffix(".authenticator.DefaultKafkaPrincipalBuilder")
        {
            reject(name, allowed: "unset, because custom principal builders are not supported")
        }
    }
}

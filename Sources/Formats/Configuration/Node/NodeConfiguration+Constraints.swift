public import Model

extension NodeConfiguration.NodeConfigurationParser {
    /// Validates the constraints between settings that are each valid individually.
    mutating func checkCrossSettingConstraints() {
        checkBrokerSessionTimeout()
        checkOrder(Self.ordered, isStrict: false)
        checkOrder(Self.strictlyOrdered, isStrict: true)
        if settings.int("connections.max.idle.ms") >= 0 {
            let delay = "connection.failed.authentication.delay.ms"
            checkOrder([(delay, "connections.max.idle.ms")], isStrict: true)
        }
        problems += settings.startupConflicts.map(\.error).filter { !wasRejected($0.name) }
        checkSynonyms()
        let protocols = "group.coordinator.rebalance.protocols"
        if !settings.list(protocols).contains("classic") {
            reject(protocols, allowed: "a list that includes classic")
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

    private mutating func checkOrder(_ pairs: [(String, String)], isStrict: Bool) {
        for (lesser, greater) in pairs where !wasRejected(lesser) && !wasRejected(greater) {
            let (least, most) = (settings.int(lesser), settings.int(greater))
            guard isStrict ? least >= most : least > most else { continue }
            if settings.fromFile[lesser] != nil {
                reject(lesser, allowed: "\(isStrict ? "less than" : "at most") \(greater), \(most)")
            } else {
                reject(
                    greater, allowed: "\(isStrict ? "more than" : "at least") \(lesser), \(least)")
            }
        }
    }

    /// Checks that a synonym that supplies the value of a setting is within the range of that setting. For example,
    /// `log.retention.hours` must not be 0 unless `log.retention.ms` takes precedence.
    private mutating func checkSynonyms() {
        for name in ["log.retention.ms", "log.flush.interval.ms"] where !wasRejected(name) {
            guard let resolved = settings.resolve(name), let source = resolved.synonyms.first,
                resolved.value.flatMap(resolved.setting.canonical) == nil
            else { continue }
            reject(source.name, allowed: resolved.setting.rule.allowed ?? "valid")
        }
    }

    /// Pairs of settings in which the first value must be less than the second.
    private static let strictlyOrdered = ["consumer", "share", "streams"].map {
        ("group.\($0).heartbeat.interval.ms", "group.\($0).session.timeout.ms")
    }

    /// Pairs of settings in which the first value must not exceed the second.
    private static let ordered = [
        ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
        ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
        ("group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"),
        ("group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
        ("group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"),
        ("group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
        ("group.share.min.heartbeat.interval.ms", "group.share.heartbeat.interval.ms"),
        ("group.share.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
        ("group.share.min.session.timeout.ms", "group.share.session.timeout.ms"),
        ("group.share.session.timeout.ms", "group.share.max.session.timeout.ms"),
        ("group.share.min.delivery.count.limit", "group.share.delivery.count.limit"),
        ("group.share.delivery.count.limit", "group.share.max.delivery.count.limit"),
        ("group.share.min.partition.max.record.locks", "group.share.partition.max.record.locks"),
        ("group.share.partition.max.record.locks", "group.share.max.partition.max.record.locks"),
        ("group.share.min.record.lock.duration.ms", "group.share.record.lock.duration.ms"),
        ("group.share.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"),
        ("group.share.max.size", "group.share.max.share.sessions"),
        ("group.streams.min.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms"),
        ("group.streams.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"),
        ("group.streams.min.session.timeout.ms", "group.streams.session.timeout.ms"),
        ("group.streams.session.timeout.ms", "group.streams.max.session.timeout.ms"),
        ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
        ("group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"),
        ("group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"),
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

    /// Checks the authorizer's settings, and warns if the node is not a super user. Such a node works only if an ACL
    /// grants it CLUSTER_ACTION. On a listener without authentication, a node's principal is anonymous.
    private mutating func checkAuthorizer() {
        guard settings.hasAuthorizer else { return }
        guard settings.text("authorizer.class.name") == NodeConfiguration.standardAuthorizer else {
            reject("authorizer.class.name", allowed: NodeConfiguration.standardAuthorizer)
            return
        }
        let superUsers = NodeConfiguration.principals(in: settings.text("super.users") ?? "")
        if let wrong = superUsers.first(where: { !$0.utf8.contains(UInt8(ascii: ":")) }) {
            reject(
                "super.users", allowed: "names like User:ann, separated by semicolons; not \(wrong)"
            )
            return
        }
        let warnings = nodePrincipals.compactMap {
            settings.superUserWarning(for: $0.principal, on: $0.listener)
        }
        if let warning = warnings.first { warn("super.users", warning) }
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
        if settings.text("client.quota.callback.class") != nil {
            reject(
                "client.quota.callback.class",
                allowed: "unset, because only the quotas that the configs tool sets are enforced")
        }
        // ACLs that were written for the principals of a custom builder would match other users, or none.
        for (name, value) in settings.fromFile.sorted(by: { $0.key < $1.key })
        where name.hasSuffix("principal.builder.class")
            && !value.hasSuffix(".authenticator.DefaultKafkaPrincipalBuilder")
        {
            reject(name, allowed: "unset, because custom principal builders are not supported")
        }
    }
}

extension BrokerSettings {
    /// Returns the warning about `super.users` if other nodes may reject this node, which uses `principal` on an
    /// inter-node listener. Returns nil if the node is a super user or need not be one.
    public func superUserWarning(for principal: Identifier, on listener: String) -> String? {
        let superUsers = NodeConfiguration.principals(in: text("super.users") ?? "")
        guard hasAuthorizer, !superUsers.contains(principal) else { return nil }
        let omission =
            "does not include \(principal), the principal that this node uses on the listener \(listener). "
        if list("process.roles").contains("controller"),
            list("controller.quorum.voters").count != 1,
            list("controller.listener.names").first?.uppercased() == listener
        {
            return omission
                + "A quorum of several controllers cannot form, because a controller accepts only super users "
                + "until it has loaded the ACLs. Add the principal on every controller."
        }
        guard !flag("allow.everyone.if.no.acl.found") else { return nil }
        return omission + "Other nodes reject its requests unless an ACL grants it ClusterAction."
    }
}

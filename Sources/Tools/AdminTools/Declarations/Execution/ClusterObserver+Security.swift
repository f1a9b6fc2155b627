internal import ClientRuntime
internal import Configuration
internal import Model
internal import SASL
internal import Wire
internal import WireMessages

/// The requests that read what determines access besides the ACLs and the SCRAM credentials.
extension ClusterObserver {
    private static let mechanismKeys = [
        "sasl.mechanism.inter.broker.protocol", "sasl.mechanism.controller.protocol",
    ]
    private static let superUsersKey = "super.users"
    private static let allowEveryoneKey = "allow.everyone.if.no.acl.found"
    private static let tokenKey = "delegation.token.secret.key"

    /// Reads this client's identity, the security settings of one broker, and the delegation tokens.
    mutating func readSecurity(as client: ClientConfiguration) async throws(ClientError) {
        cluster.client = try await identify(client)
        let configs = try await readSecurityConfigs()
        func config(_ key: String) -> DescribeConfigsResponse.DescribeConfigsResourceResult? {
            configs.first { $0.name == key }
        }
        // Apache Kafka omits the settings of its authorizer if they are not set, and otherwise omits their values.
        cluster.security.superUsers = config(Self.superUsersKey)?.value
            .map(NodeConfiguration.principals)
        if let config = config(Self.allowEveryoneKey) {
            cluster.security.allowsEveryone = config.value.map { $0.trimmed.lowercased() == "true" }
        }
        cluster.security.nodesUseScram = Self.mechanismKeys.contains {
            config($0)?.value.flatMap { ScramMechanism(name: $0) } != nil
        }
        if let source = config(Self.tokenKey)?.configSource,
            source != ConfigSource.defaultValue.rawValue
        {
            try await readTokens()
        }
    }

    private func identify(_ client: ClientConfiguration) async throws(ClientError)
        -> ObservedCluster.Client
    {
        switch client.credentials {
        case .plain(let user, _): return .init(user: Identifier(user))
        case .scram(let mechanism, let user, let password, isToken: false):
            return .init(
                user: Identifier(user),
                password: mechanism == .sha512 ? DeclaredPassword(text: password) : nil)
        case nil where client.tls == nil:
            return .init(user: AclBinding.anonymous.principalName)
        case .scram, .token, .external, nil:
            // Only the broker knows the principal of a certificate, a token or a Kerberos ticket. Kafka has no request
            // for it, but every CreateDelegationToken response names the requester. This request creates no token,
            // because its renewer is invalid. Brokers name the requester even if tokens are disabled.
            var request = CreateDelegationTokenRequest()
            request.renewers = [.init(principalType: "None", principalName: "martlet-apply")]
            let response = try await admin.send(request).message
            if response.principalName.isEmpty { try response.errorCode.check() }
            return .init(user: response.principalName)
        }
    }

    /// Returns the security settings of the broker that receives the request. The request names all brokers, because a
    /// broker describes only itself, and a request for one particular broker would wait if that broker is down.
    private func readSecurityConfigs() async throws(ClientError)
        -> [DescribeConfigsResponse.DescribeConfigsResourceResult]
    {
        let keys = Self.mechanismKeys + [Self.superUsersKey, Self.allowEveryoneKey, Self.tokenKey]
        let request = DescribeConfigsRequest(
            resources: brokers.map {
                .init(
                    resourceType: ConfigResource.Kind.broker.rawValue,
                    resourceName: Identifier(node: $0), configurationKeys: keys)
            })
        let results = try await admin.send(request).message.results
        if let own = results.first(where: { $0.errorCode == ErrorCode.none }) { return own.configs }
        throw .rejected(
            results.first?.errorCode ?? .brokerNotAvailable, message: results.first?.errorMessage)
    }

    private mutating func readTokens() async throws(ClientError) {
        let tokens: [DelegationToken]
        do { tokens = try await admin.describeDelegationTokens() } catch {
            switch error {
            case .rejected(.delegationTokenAuthDisabled, _): return
            case .rejected(.delegationTokenRequestNotAllowed, _):
                return cluster.security.mayHideTokens = true
            default: throw error
            }
        }
        let principal = StrimziNames.principal(of: cluster.client.user)
        cluster.security.mayHideTokens = cluster.hasAuthorizer && !cluster.isSuperUser(principal)
        let now = await admin.wallTime()
        for token in tokens where token.expiry > now {
            let owner = token.owner.principalName
            let latest = max(token.maxTimestamp, cluster.users[owner]?.tokenExpiry ?? now)
            cluster.users[owner, default: .init()].tokenExpiry = latest
        }
    }
}

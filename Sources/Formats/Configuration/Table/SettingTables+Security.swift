extension SettingTables {
    /// The settings for TLS, SASL and delegation tokens.
    @_optimize(none) static var security: [Setting] {
        [
            .boolean(
                "allow.everyone.if.no.acl.found", false,
                "Whether all users may access a resource that has no ACLs."),
            .boolean(
                "audit.log.enable", false,
                "Martlet only. Whether the node logs each administrative request with its principal, address, "
                    + "actions and result."),
            .long(
                "connections.max.reauth.ms", 0,
                "Session lifetime after which a SASL client must reauthenticate, or 0 for no limit."
            ),
            .long(
                "delegation.token.expiry.check.interval.ms", 3_600_000, valid: .atLeast(1),
                "How often expired delegation tokens are removed."),
            .long(
                "delegation.token.expiry.time.ms", 86_400_000, valid: .atLeast(1),
                "Time after which a delegation token expires unless it is renewed."),
            .long(
                "delegation.token.max.lifetime.ms", 604_800_000, valid: .atLeast(1),
                "Maximum lifetime of a delegation token, including renewals."),
            .password(
                "delegation.token.secret.key", nil,
                "Secret key that signs delegation tokens. Setting it enables them."),
            .className(
                "principal.builder.class",
                "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
                update: .perBroker,
                "Class that builds the principal of a connection."),
            .className(
                "sasl.client.callback.handler.class", nil,
                "SASL client callback handler class."),
            .list(
                "sasl.enabled.mechanisms", "GSSAPI", valid: .listOfNonEmpty, update: .perBroker,
                "Enabled SASL mechanisms. Use a listener prefix to set them per listener."),
            .password(
                "sasl.jaas.config", nil, update: .perBroker,
                "JAAS login module and options for a SASL mechanism."),
            .string(
                "sasl.kerberos.kinit.cmd", "/usr/bin/kinit", update: .perBroker, "Path of kinit."),
            .long(
                "sasl.kerberos.min.time.before.relogin", 60_000, update: .perBroker,
                "Minimum time between Kerberos logins, in milliseconds."),
            .list(
                "sasl.kerberos.principal.to.local.rules", "DEFAULT", valid: .listOfNonEmpty,
                update: .perBroker,
                "Rules that map Kerberos principals to user names."),
            .string(
                "sasl.kerberos.service.name", nil, update: .perBroker,
                "Kerberos service name of the brokers."),
            .double(
                "sasl.kerberos.ticket.renew.jitter", 0.05, update: .perBroker,
                "Jitter added to the ticket renewal time, as a fraction."),
            .double(
                "sasl.kerberos.ticket.renew.window.factor", 0.8, update: .perBroker,
                "Fraction of a ticket's lifetime after which it is renewed."),
            .className(
                "sasl.login.callback.handler.class", nil,
                "SASL login callback handler class."),
            .className(
                "sasl.login.class", nil,
                "SASL login class."),
            .int(
                "sasl.login.connect.timeout.ms", nil,
                "Connection timeout for the identity provider."),
            .int(
                "sasl.login.read.timeout.ms", nil,
                "Read timeout for the identity provider."),
            .short(
                "sasl.login.refresh.buffer.seconds", 300, update: .perBroker,
                "Minimum time before expiry at which a token is refreshed."),
            .short(
                "sasl.login.refresh.min.period.seconds", 60, update: .perBroker,
                "Minimum time between token refreshes."),
            .double(
                "sasl.login.refresh.window.factor", 0.8, update: .perBroker,
                "Fraction of a token's lifetime after which it is refreshed."),
            .double(
                "sasl.login.refresh.window.jitter", 0.05, update: .perBroker,
                "Jitter added to the token refresh time, as a fraction."),
            .long(
                "sasl.login.retry.backoff.max.ms", 10_000,
                "Maximum backoff before a failed login is retried."),
            .long(
                "sasl.login.retry.backoff.ms", 100,
                "Initial backoff before a failed login is retried."),
            .string(
                "sasl.mechanism.inter.broker.protocol", "GSSAPI", update: .perBroker,
                "SASL mechanism for connections between brokers."),
            .boolean(
                "sasl.oauthbearer.allow.unverified.audience", false,
                "Whether tokens are accepted if no expected audience is configured."),
            .boolean(
                "sasl.oauthbearer.allow.unverified.issuer", false,
                "Whether tokens are accepted if no expected issuer is configured."),
            .string(
                "sasl.oauthbearer.assertion.algorithm", "RS256",
                valid: .oneOfAnyCase(["ES256", "RS256"]),
                "Signature algorithm of the client assertion."),
            .string(
                "sasl.oauthbearer.assertion.claim.aud", nil, "Audience in a client's assertion."),
            .int(
                "sasl.oauthbearer.assertion.claim.exp.seconds", 300, valid: .within(0...86_400),
                "Lifetime of the client assertion."),
            .string("sasl.oauthbearer.assertion.claim.iss", nil, "Issuer in a client's assertion."),
            .boolean(
                "sasl.oauthbearer.assertion.claim.jti.include", false,
                "Whether the client assertion includes a unique jti claim."),
            .int(
                "sasl.oauthbearer.assertion.claim.nbf.seconds", 60, valid: .within(0...3600),
                "How far in the past the client assertion's nbf claim is set."),
            .string(
                "sasl.oauthbearer.assertion.claim.sub", nil, "Subject in a client's assertion."),
            .string(
                "sasl.oauthbearer.assertion.file", nil,
                "File that contains a pre-generated client assertion."),
            .string(
                "sasl.oauthbearer.assertion.private.key.file", nil,
                "File of the key that signs a client's assertion."),
            .password(
                "sasl.oauthbearer.assertion.private.key.passphrase", nil,
                "Passphrase of the private key that signs the client assertion."),
            .string(
                "sasl.oauthbearer.assertion.template.file", nil,
                "File with further claims of a client's assertion."),
            .string(
                "sasl.oauthbearer.client.credentials.client.id", nil,
                "Client id for the client-credentials grant."),
            .password(
                "sasl.oauthbearer.client.credentials.client.secret", nil,
                "Client secret for the client-credentials grant."),
            .int(
                "sasl.oauthbearer.clock.skew.seconds", 30,
                "Allowed clock skew when a token is validated."),
            .list(
                "sasl.oauthbearer.expected.audience", "", valid: .listOfNonEmpty,
                "Accepted audiences. A token must contain at least one of them."),
            .string("sasl.oauthbearer.expected.issuer", nil, "Issuer that a token must have."),
            .long(
                "sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000,
                "How often the JWKS is refreshed."),
            .long(
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000,
                "Maximum backoff before a failed JWKS retrieval is retried."),
            .long(
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100,
                "Initial backoff before a failed JWKS retrieval is retried."),
            .string(
                "sasl.oauthbearer.jwks.endpoint.url", nil,
                "URL of the JWKS that verifies token signatures."),
            .className(
                "sasl.oauthbearer.jwt.retriever.class",
                "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
                "Class that retrieves a JWT."),
            .className(
                "sasl.oauthbearer.jwt.validator.class",
                "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
                "Class that validates a JWT."),
            .string(
                "sasl.oauthbearer.scope", nil,
                "Scope to request from the token endpoint."),
            .string(
                "sasl.oauthbearer.scope.claim.name", "scope",
                "Name of the claim that holds the scope."),
            .string(
                "sasl.oauthbearer.sub.claim.name", "sub",
                "Name of the claim that holds the subject."),
            .string(
                "sasl.oauthbearer.token.endpoint.url", nil,
                "URL of the OAuth token endpoint."),
            .className(
                "sasl.server.callback.handler.class", nil,
                "SASL server callback handler class."),
            .int(
                "sasl.server.max.receive.size", 524_288,
                "Maximum size of a request before authentication. -1 means socket.request.max.bytes."
            ),
            .string("security.providers", nil, "Classes that add security algorithms."),
            .boolean(
                "ssl.allow.dn.changes", false,
                "Whether a dynamic update may change the certificate's distinguished name."),
            .boolean(
                "ssl.allow.san.changes", false,
                "Whether a dynamic update may remove subject alternative names from the certificate."
            ),
            .list(
                "ssl.cipher.suites", "", valid: .listOfNonEmpty, update: .perBroker,
                "Enabled TLS cipher suites. If empty, the library's defaults apply."),
            .string(
                "ssl.client.auth", "none", valid: .oneOf(["required", "requested", "none"]),
                update: .perBroker,
                "Client certificate authentication: required, requested or none."),
            .list(
                "ssl.enabled.protocols", "TLSv1.2,TLSv1.3", valid: .listOfNonEmpty,
                update: .perBroker,
                "Enabled TLS versions."),
            .string(
                "ssl.endpoint.identification.algorithm", "https", update: .perBroker,
                "Algorithm for server host name verification. An empty value disables verification."
            ),
            .className(
                "ssl.engine.factory.class", nil, update: .perBroker,
                "Java SSL engine factory class."),
            .password("ssl.key.password", nil, update: .perBroker, "Password of the private key."),
            .string(
                "ssl.keymanager.algorithm", "SunX509", update: .perBroker,
                "Java key manager algorithm."),
            .password(
                "ssl.keystore.certificate.chain", nil, update: .perBroker,
                "Certificate chain, as PEM text."),
            .password("ssl.keystore.key", nil, update: .perBroker, "Private key, as PEM text."),
            .string("ssl.keystore.location", nil, update: .perBroker, "File of the key store."),
            .password(
                "ssl.keystore.password", nil, update: .perBroker, "Password of the key store."),
            .string(
                "ssl.keystore.type", "JKS", update: .perBroker,
                "Format of the key store: JKS, PKCS12 or PEM."),
            .string(
                "ssl.principal.mapping.rules", "DEFAULT",
                "Rules that map a certificate's distinguished name to a user name: "
                    + "RULE:pattern/replacement/[LU] or DEFAULT."),
            .string(
                "ssl.protocol", "TLSv1.3", update: .perBroker, "TLS version that is preferred."),
            .string(
                "ssl.provider", nil, update: .perBroker,
                "Java security provider for TLS."),
            .string(
                "ssl.secure.random.implementation", nil, update: .perBroker,
                "Java SecureRandom implementation for TLS."),
            .string(
                "ssl.trustmanager.algorithm", "PKIX", update: .perBroker,
                "Java trust manager algorithm."),
            .password(
                "ssl.truststore.certificates", nil, update: .perBroker,
                "Trusted certificates, as PEM text."),
            .string("ssl.truststore.location", nil, update: .perBroker, "File of the trust store."),
            .password(
                "ssl.truststore.password", nil, update: .perBroker, "Password of the trust store."),
            .string(
                "ssl.truststore.type", "JKS", update: .perBroker,
                "Format of the trust store: JKS, PKCS12 or PEM."),
            .string(
                "super.users", "",
                "Principals that bypass ACL checks, such as User:ann;User:bob."),
        ]
    }
}

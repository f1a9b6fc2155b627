import Model
import Testing
import TextFormats

@testable import Configuration

@Suite("NodeConfiguration authentication")
struct NodeSASLConfigurationTests {
    /// A configuration in which clients and brokers authenticate with SASL/PLAIN, and the controller listener is
    /// plaintext.
    private static let plain = """
        process.roles=broker,controller
        node.id=1
        listeners=SASL://localhost:9092,CONTROLLER://localhost:9093
        listener.security.protocol.map=SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        inter.broker.listener.name=SASL
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@localhost:9093
        sasl.enabled.mechanisms=PLAIN
        sasl.mechanism.inter.broker.protocol=PLAIN
        listener.name.sasl.plain.sasl.jaas.config=Plain required username="n" password="x" user_n="x";
        """

    private func parse(_ changes: [String]) throws -> Result<
        NodeConfiguration, InvalidConfiguration
    > {
        var properties = try Properties(parsing: Self.plain)
        for change in changes {
            if change.hasPrefix("-") {
                properties[String(change.dropFirst())] = nil
            } else {
                try properties.override(change)
            }
        }
        do throws(InvalidConfiguration) {
            return .success(try NodeConfiguration.parse(properties, hostName: "here"))
        } catch {
            return .failure(error)
        }
    }

    private func rejectedSettings(_ changes: String...) throws -> [String] {
        guard case .failure(let error) = try parse(changes) else { return [] }
        #expect(!error.description.contains("secret"))
        return error.problems.map(\.name)
    }

    @Test func `SASL mechanisms, users and settings are resolved per listener`() throws {
        let node = try parse([
            "listener.name.sasl.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
            "listener.name.sasl.plain.connections.max.reauth.ms=5",
        ]).get()
        #expect(node.settings.mechanisms(of: "SASL") == [.plain, .scram(.sha512)])
        #expect(node.settings.passwords(of: "SASL") == ["n": "x"])
        #expect(node.interNodeMechanism(on: "SASL") == .plain)
        let name = "connections.max.reauth.ms"
        #expect(node.settings.text(name, of: "SASL", by: .plain) == "5")
        #expect(node.settings.text(name, of: "SASL", by: .scram(.sha512)) == "0")
    }

    @Test func `an unsupported SASL mechanism only warns if a supported one is enabled`() throws {
        let node = try parse(["sasl.enabled.mechanisms=PLAIN,OTHER"]).get()
        #expect(node.settings.mechanisms(of: "SASL") == [.plain])
        #expect(node.warnings.contains { $0.reason.contains("ignores OTHER") })
    }

    @Test func `unsupported or disabled SASL mechanisms are rejected, as is GSSAPI by default`()
        throws
    {
        #expect(try rejectedSettings("-sasl.enabled.mechanisms") == ["sasl.enabled.mechanisms"])
        #expect(
            try rejectedSettings("sasl.enabled.mechanisms=NTLM,OTHER") == [
                "sasl.enabled.mechanisms"
            ])
        #expect(
            try rejectedSettings("-sasl.mechanism.inter.broker.protocol")
                == ["sasl.mechanism.inter.broker.protocol"])
        #expect(
            try rejectedSettings("sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256")
                == ["sasl.mechanism.inter.broker.protocol"])
    }

    @Test func `a PLAIN JAAS config that is malformed or lacks credentials is rejected`() throws {
        let module = "listener.name.sasl.plain.sasl.jaas.config"
        #expect(try rejectedSettings("-" + module) == [module, module])
        #expect(try rejectedSettings(module + "=Plain required user_n=\"secret") == [module])
        #expect(
            try rejectedSettings(module + "=Plain required username=n password=secret;") == [module]
        )
        #expect(try rejectedSettings(module + "=Plain required user_n=secret;") == [module])
    }

    @Test func `OAUTHBEARER requires a JWKS URL, an issuer and an audience unless unsecured`()
        throws
    {
        let tokens = "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER"
        let keys = "sasl.oauthbearer.jwks.endpoint.url"
        let (issuer, audience) = (
            "sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.expected.audience"
        )
        #expect(try rejectedSettings(tokens) == [keys])
        #expect(try rejectedSettings(tokens, keys + "=file:///keys") == [issuer, audience])
        #expect(
            try rejectedSettings(tokens, keys + "=ftp://id", issuer + "=i", audience + "=a") == [
                keys
            ])
        #expect(
            try rejectedSettings(tokens, keys + "=file:///keys", issuer + "=i", audience + "=a")
                == [])
        #expect(
            try rejectedSettings(
                tokens,
                "listener.name.sasl.oauthbearer.sasl.jaas.config=Bearer required "
                    + "unsecuredValidatorAllowableClockSkewMs=0;") == [])
    }

    @Test func `GSSAPI requires a keytab, and a principal and service name between nodes`() throws {
        let enabled = "sasl.enabled.mechanisms=PLAIN,GSSAPI"
        let between = "sasl.mechanism.inter.broker.protocol=GSSAPI"
        let (module, service) = (
            "listener.name.sasl.gssapi.sasl.jaas.config", "sasl.kerberos.service.name"
        )
        let keytab = module + "=Krb5LoginModule required useKeyTab=true keyTab=/k"
        #expect(try rejectedSettings(enabled) == [module])
        #expect(try rejectedSettings(enabled, keytab + ";") == [])
        #expect(try rejectedSettings(enabled, between, keytab + ";") == [module])
        #expect(try rejectedSettings(enabled, between, keytab + " principal=p;") == [service])
        let named = keytab + " principal=p serviceName=a;"
        #expect(try rejectedSettings(enabled, between, named) == [])
        #expect(try rejectedSettings(enabled, between, named, service + "=b") == [service])
    }

    @Test func `callback handler classes other than Kafka's OAUTHBEARER handlers are rejected`()
        throws
    {
        let handler = "listener.name.sasl.plain.sasl.server.callback.handler.class"
        #expect(try rejectedSettings(handler + "=my.Own") == [handler])
        let own = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
        #expect(try rejectedSettings(handler + "=" + own) == [])
    }

    @Test func `a node that is not a super user on an inter-node listener gets a warning`() throws {
        let rules = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        func warnedSettings(_ superUsers: String) throws -> [String] {
            try parse([rules, "super.users=" + superUsers]).get().warnings.map(\.name)
        }
        #expect(try warnedSettings("User:n") == ["super.users"])
        #expect(try warnedSettings("User:ANONYMOUS") == ["super.users"])
        #expect(try warnedSettings("User:n;User:ANONYMOUS") == [])
    }

    @Test func `allow.everyone.if.no.acl.found does not replace super.users for several voters`()
        throws
    {
        let open = [
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ]
        let voters = "controller.quorum.voters=1@localhost:9093,2@other:9093,3@third:9093"
        func warnedSettings(_ more: [String]) throws -> [String] {
            try parse(open + more).get().warnings.map(\.name).filter { $0 == "super.users" }
        }
        #expect(try warnedSettings([]) == [])
        #expect(try warnedSettings([voters]) == ["super.users"])
        #expect(try warnedSettings([voters, "super.users=User:ANONYMOUS"]) == [])
    }
}

import Configuration
import Model
import Testing
import TextFormats

@Suite("TLSSettings")
struct TLSSettingsTests {
    private func settings(_ values: [String: String]) throws -> TLSSettings {
        try TLSSettings { values[$0] }
    }

    private func rejectedSetting(_ values: [String: String]) -> String? {
        do { _ = try TLSSettings { values[$0] } } catch { return error.name }
        return nil
    }

    @Test func `obsolete TLS versions are ignored with a warning`() throws {
        let values = ["ssl.enabled.protocols": "TLSv1.2,TLSv1.1,TLSv1", "ssl.protocol": "SSL"]
        #expect(try settings(values).versions == [.tls12])
        let warnings = TLSSettings.warnings { values[$0] }
        #expect(warnings.count == 2)
        #expect(warnings.first?.contains("TLSv1.1, TLSv1.") == true)
        #expect(TLSSettings.warnings { _ in nil }.isEmpty)
    }

    @Test func `TLS settings are parsed from Kafka's ssl properties`() throws {
        let standard = try settings([:])
        #expect(standard.keyStore == nil)
        #expect(standard.trustStore == nil)
        #expect(standard.versions == [.tls12, .tls13])
        #expect(standard.checksHostNames)

        let stores = try settings([
            "ssl.keystore.location": "/k.jks", "ssl.keystore.password": "a",
            "ssl.truststore.location": "/t.p12", "ssl.truststore.type": "PKCS12",
            "ssl.client.auth": "required", "ssl.enabled.protocols": "TLSv1.3",
            "ssl.endpoint.identification.algorithm": "",
            "ssl.cipher.suites": "TLS_AES_256_GCM_SHA384, TLS_AES_128_GCM_SHA256",
        ])
        #expect(stores.keyStore == .pkcs12File("/k.jks", password: "a"))
        #expect(stores.trustStore == .pkcs12File("/t.p12", password: nil))
        #expect(stores.clientCertificate == .required)
        #expect(stores.versions == [.tls13])
        #expect(!stores.checksHostNames)
        #expect(stores.cipherSuites.count == 2)

        let text = try settings([
            "ssl.keystore.type": "PEM", "ssl.keystore.key": "KEY", "ssl.key.password": "p",
            "ssl.keystore.certificate.chain": "CHAIN", "ssl.truststore.type": "pem",
            "ssl.truststore.certificates": "ROOT",
        ])
        #expect(text.keyStore == .pemText("KEY\nCHAIN", password: "p"))
        #expect(text.trustStore == .pemText("ROOT", password: nil))
    }

    @Test func `invalid or conflicting TLS settings are rejected`() {
        let cases: [([String: String], String)] = [
            (["ssl.keystore.type": "BKS"], "ssl.keystore.type"),
            (["ssl.keystore.location": "/k"], "ssl.keystore.password"),
            (["ssl.keystore.password": "a"], "ssl.keystore.location"),
            (["ssl.keystore.key": "KEY"], "ssl.keystore.key"),
            (
                ["ssl.keystore.type": "PEM", "ssl.keystore.key": "KEY"],
                "ssl.keystore.certificate.chain"
            ),
            (
                ["ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": "C"],
                "ssl.keystore.key"
            ),
            (
                [
                    "ssl.keystore.type": "PEM", "ssl.keystore.location": "/k",
                    "ssl.keystore.password": "a",
                ], "ssl.keystore.password"
            ),
            (["ssl.truststore.certificates": "ROOT"], "ssl.truststore.certificates"),
            (["ssl.truststore.password": "a"], "ssl.truststore.location"),
            (["ssl.client.auth": "maybe"], "ssl.client.auth"),
            (["ssl.enabled.protocols": "TLSv1,TLSv1.1"], "ssl.enabled.protocols"),
            (["ssl.protocol": "QUIC"], "ssl.protocol"),
            (["ssl.engine.factory.class": "com.example.Engines"], "ssl.engine.factory.class"),
            (
                ["ssl.endpoint.identification.algorithm": "ldap"],
                "ssl.endpoint.identification.algorithm"
            ),
        ]
        for (values, name) in cases { #expect(rejectedSetting(values) == name) }
    }

    private func node(_ lines: String...) throws -> NodeConfiguration {
        let all =
            lines + [
                "process.roles=broker", "node.id=1", "listeners=INSIDE://:9092,OUTSIDE://:9093",
                "listener.security.protocol.map=INSIDE:SSL,OUTSIDE:SSL,CONTROLLER:SSL",
                "inter.broker.listener.name=INSIDE", "controller.listener.names=CONTROLLER",
                "controller.quorum.voters=2@localhost:9094", "log.dirs=/data",
            ]
        return try NodeConfiguration.parse(
            try Properties(parsing: all.joined(separator: "\n")), hostName: "here")
    }

    @Test func `listener-prefixed TLS settings override the unprefixed ones`() throws {
        let node = try node(
            "ssl.keystore.location=/k", "ssl.keystore.password=a", "ssl.client.auth=required",
            "listener.name.outside.ssl.keystore.location=/o",
            "listener.name.outside.ssl.client.auth=none")
        #expect(node.securityProtocols == ["INSIDE": .ssl, "OUTSIDE": .ssl, "CONTROLLER": .ssl])
        let inside = try node.tlsSettings(of: "INSIDE")
        #expect(inside.keyStore == .pkcs12File("/k", password: "a"))
        #expect(inside.clientCertificate == .required)
        #expect(inside.verifiesOwnCertificate && inside.role == .interBroker)
        let outside = try node.tlsSettings(of: "OUTSIDE")
        #expect(outside.keyStore == .pkcs12File("/o", password: "a"))
        #expect(outside.clientCertificate == .none)
        #expect(!outside.verifiesOwnCertificate && outside.role == .server)

        var changed = node.settings
        let own = ["listener.name.outside.ssl.keystore.location": "/new"]
        #expect(changed.replaceDynamic(clusterDefault: [:], perBroker: own).isEmpty)
        #expect(
            try node.tlsSettings(of: "OUTSIDE", changed).keyStore
                == .pkcs12File("/new", password: "a"))
    }

    @Test
    func `a listener-prefixed config is described with its prefix, and password values are hidden`()
        throws
    {
        let node = try node(
            "ssl.client.auth=required", "listener.name.outside.ssl.client.auth=none",
            "listener.name.outside.ssl.key.password=secret", "listener.name.outside.nonsense=1")
        #expect(
            node.settings.listenerPrefixedNames == [
                "listener.name.outside.ssl.client.auth", "listener.name.outside.ssl.key.password",
            ])
        let shown = node.settings.listenerPrefixedNames.compactMap(node.settings.resolve)
        #expect(shown.map(\.displayValue) == ["none", nil])
        #expect(shown.map(\.source) == [.staticBroker, .staticBroker])
    }

    @Test func `a key store is required only for TLS listeners that the node binds`() throws {
        let node = try node()
        #expect(throws: ConfigError.self) { try node.tlsSettings(of: "INSIDE") }
        // A broker is only a client of the controller listener.
        #expect(try node.tlsSettings(of: "CONTROLLER").keyStore == nil)
    }

    @Test func `with mutual TLS, super.users need not include the anonymous principal`() throws {
        let authorizer =
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        #expect(try node(authorizer).warnings.map(\.name) == ["super.users"])
        let mutual = try node(authorizer, "ssl.client.auth=required", "super.users=User:CN=node")
        #expect(mutual.warnings.isEmpty)
    }
}

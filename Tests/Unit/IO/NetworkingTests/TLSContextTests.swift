import Bytes
import Model
import Ports
import Testing

@testable import Networking
@testable import Platform

@Suite("TLS key stores and trust stores")
struct TLSContextTests {
    let certificates: TestCertificateAuthority

    init() throws { certificates = try TestCertificateAuthority() }

    private func context(_ settings: TLSSettings) throws -> any TLSContext {
        try LinuxTransport().makeTLSContext(settings)
    }

    private func loadError(_ settings: TLSSettings) -> String {
        do { _ = try LinuxTransport().makeTLSContext(settings) } catch { return error.description }
        return "none"
    }

    @Test func `valid PEM and PKCS12 stores load and invalid stores are rejected`() throws {
        try certificates.make("node")
        let path = certificates.path
        try certificates.run(
            """
            openssl pkcs12 -export -in node.pem -certfile ca.pem -passout pass:secret -out node.p12 &&
            openssl pkcs12 -export -nokeys -in ca.pem -passout pass:secret -out trust.p12 &&
            openssl pkcs12 -export -legacy -in node.pem -passout pass:secret -out old.p12 &&
            openssl pkcs8 -topk8 -in node.key -passout pass:secret -out locked.key &&
            cat node.crt locked.key > locked.pem
            """)
        let pem = String(
            decoding: try LinuxFileSystem().bytes(of: "\(path)/node.pem"), as: UTF8.self)
        let line = String(pem.map { $0 == "\n" ? " " : $0 })
        for keys: TLSSettings.Store in [
            .pkcs12File("\(path)/node.p12", password: "secret"),
            .pkcs12File("\(path)/old.p12", password: "secret"),
            .pemFile("\(path)/locked.pem", password: "secret"), .pemText(pem, password: nil),
            .pemText(line, password: nil),
        ] {
            var settings = certificates.settings(keys)
            settings.verifiesOwnCertificate = true
            #expect(loadError(settings) == "none")
            settings.trustStore = .pkcs12File("\(path)/trust.p12", password: "secret")
            #expect(loadError(settings) == "none")
        }
        for keys: TLSSettings.Store in [
            .pkcs12File("\(path)/node.p12", password: "wrong"),
            .pemFile("\(path)/locked.pem", password: nil),
            .pemFile("\(path)/ca.pem", password: nil),
            .pkcs12File("\(path)/trust.p12", password: "secret"),
            .pemFile("\(path)/none", password: nil),
            .pemText("", password: nil), .pkcs12File("\(path)/node.pem", password: "secret"),
        ] {
            #expect(loadError(certificates.settings(keys)) != "none")
        }
    }

    @Test func `a truncated JKS store or a wrong store type is rejected with a remedy`() throws {
        try certificates.run("printf '\\376\\355\\376\\355\\000\\000' > old.jks")
        let message = loadError(
            certificates.settings(.pkcs12File("\(certificates.path)/old.jks", password: "x")))
        #expect(message.contains("Restore it from a backup"))
        let text = certificates.settings(.pkcs12File("\(certificates.path)/ca.pem", password: "x"))
        #expect(loadError(text).contains("is in PEM format"))
    }

    /// A SHA-1 signature gets the same remedy, but only some versions of OpenSSL reject that signature in a key store.
    @Test func `a certificate with a short key is rejected with a remedy`() throws {
        try certificates.run(
            """
            openssl req -x509 -newkey rsa:512 -nodes -CA ca.pem -CAkey ca.key -subj /CN=weak \
              -keyout weak.key -out weak.crt && cat weak.key weak.crt > weak.pem
            """)
        let keys = TLSSettings.Store.pemFile("\(certificates.path)/weak.pem", password: nil)
        #expect(loadError(certificates.settings(keys)).contains("Issue the certificate again"))
    }

    @Test func `an inter-node certificate is rejected if the node's own trust store rejects it`()
        throws
    {
        let stranger = try TestCertificateAuthority()
        var settings = stranger.settings(try certificates.make("node"))
        #expect(loadError(settings) == "none")
        settings.verifiesOwnCertificate = true
        #expect(loadError(settings).contains("ssl.truststore"))
    }

    @Test func `unknown cipher suites and suites for disabled TLS versions are rejected`() throws {
        var settings = certificates.settings(try certificates.make("node"))
        settings.cipherSuites = [
            "TLS_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        ]
        #expect(loadError(settings) == "none")
        settings.versions = [.tls13]
        settings.cipherSuites.removeFirst()
        #expect(loadError(settings).contains("ssl.enabled.protocols"))
        settings.cipherSuites = ["TLS_NOTHING"]
        #expect(loadError(settings).contains("TLS_NOTHING"))
    }

    @Test func `unsupported cipher suites are ignored with a warning`() throws {
        var settings = certificates.settings(try certificates.make("node"))
        settings.cipherSuites = [
            "TLS_NOTHING", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
            "TLS_EMPTY_RENEGOTIATION_INFO_SCSV", "SSL_RSA_WITH_3DES_EDE_CBC_SHA",
        ]
        let warning = try #require(try context(settings).warnings.first)
        #expect(warning.contains("TLS_NOTHING, SSL_RSA_WITH_3DES_EDE_CBC_SHA."))
    }

    @Test func `reloading a key store rejects a changed subject or removed alternative names`()
        throws
    {
        let names = "DNS:localhost,IP:127.0.0.1"
        let settings = certificates.settings(try certificates.make("node", names: names))
        let context = try context(settings)
        func reload(_ settings: TLSSettings, isTrial: Bool = false) throws -> String {
            let results = BlockingTestQueue<String>()
            context.reload(settings, validateOnly: isTrial) { results.put("\($0)") }
            return try results.take()
        }
        let server = try LoopbackTestServer(
            SocketOptions(framing: LoopbackTestServer.framing, tls: context))
        let (_, first) = try server.connect(
            SocketOptions(framing: LoopbackTestServer.framing, tls: context), host: "localhost")
        #expect(try first.events.take() == .connected)

        // Replace the certificate in the same file without changing the settings.
        try certificates.make("node", names: names + ",DNS:more")
        #expect(try reload(settings) == "reloaded")
        #expect(try reload(settings) == "unchanged")
        try certificates.make("node", names: "DNS:localhost")
        #expect(try reload(settings).contains("ssl.allow.san.changes"))
        try certificates.make("node", subject: "/CN=other", names: names + ",DNS:more")
        #expect(
            try reload(settings).contains("from CN=node,O=Example to CN=other"))
        var free = settings
        free.allowsDNChanges = true
        #expect(try reload(free, isTrial: true) == "reloaded")
        #expect(try reload(settings).contains("ssl.allow.dn.changes"))
        try certificates.run("rm node.pem")
        #expect(try reload(free).contains("cannot be read"))

        let (later, recorder) = try server.connect(
            SocketOptions(framing: LoopbackTestServer.framing, tls: context), host: "localhost")
        #expect(try recorder.events.take() == .connected)
        #expect(try server.loops[0].run { later.connection.peerSubject } == "CN=node,O=Example")
    }
}

import Model
import Platform

/// A test certificate authority and its certificates, generated with `openssl` in a temporary directory.
final class TestCertificateAuthority: Sendable {
    struct Failed: Error { let script: String }

    let path = "/tmp/martlet-tls-\(LinuxEntropy().next())"
    var authority: TLSSettings.Store { .pemFile("\(path)/ca.pem", password: nil) }

    init(name: String = "Authority") throws {
        try LinuxFileSystem().createDirectory(path, withParents: true)
        try run(
            "openssl req -x509 \(Self.newKey) -days 30 -keyout ca.key -out ca.pem -subj /CN=\(name)"
        )
    }

    deinit { try? LinuxFileSystem().removeTree(path) }

    private static let newKey = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"

    /// Runs a shell script in the directory.
    func run(_ script: String) throws {
        let shell = try ChildProcess(
            path: "/bin/sh",
            arguments: ["sh", "-c", "cd \(path) && { \(script); } >/dev/null 2>&1"])
        guard try shell.wait() == 0 else { throw Failed(script: script) }
    }

    /// Generates `name.pem`, which contains a private key and its signed certificate.
    ///
    /// - Parameter usage: A further extension, such as `extendedKeyUsage=serverAuth`.
    @discardableResult
    func make(
        _ name: String, subject: String = "/O=Example/CN=node",
        names: String = "DNS:localhost,IP:127.0.0.1",
        days: Int = 30, usage: String? = nil
    ) throws -> TLSSettings.Store {
        try run(
            """
            openssl req \(Self.newKey) -keyout \(name).key -out \(name).csr -subj '\(subject)' \
              -addext subjectAltName=\(names) \(usage.map { "-addext " + $0 } ?? "") &&
            openssl x509 -req -in \(name).csr -CA ca.pem -CAkey ca.key -copy_extensions copyall -days \(days) \
              -out \(name).crt &&
            cat \(name).key \(name).crt > \(name).pem
            """)
        return .pemFile("\(path)/\(name).pem", password: nil)
    }

    /// Returns TLS settings that use `keys` and trust this certificate authority.
    func settings(_ keys: TLSSettings.Store? = nil) -> TLSSettings {
        var settings = TLSSettings()
        settings.keyStore = keys
        settings.trustStore = authority
        return settings
    }
}

internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import SASL
internal import TextFormats

/// The contents of the login form, or the result of a login with OpenID Connect.
struct LoginRequest: Sendable {
    static let bodyBytesMax = 64 << 10
    private static let userBytesMax = 256
    /// The maximum size of a private key in bytes, which is enough for a 4,096-bit RSA key. Signing with a much larger
    /// key would block the console's event loop.
    private static let keyBytesMax = 4 << 10
    private static let certificateBytesMax = 32 << 10

    /// The login methods to try, in order. If the form names no mechanism, all password methods are tried.
    private let methods: [LoginMethod]
    /// The user name, or the ID of a delegation token.
    private let name: String
    /// The password, the token, or the private key and its certificates in PEM format.
    private let secret: String
    /// The tokens of a login with OpenID Connect, or nil for other logins.
    private(set) var grant: OpenIDGrant?

    /// The user name if this is a password login, or nil for a login with a token or a private key.
    var passwordUser: Identifier? {
        guard case .password? = methods.first else { return nil }
        return Identifier(name)
    }

    init(_ grant: OpenIDGrant) {
        (methods, name, secret) = ([.accessToken(subjectClaim: grant.subjectClaim)], "", "")
        self.grant = grant
    }

    init(_ parameters: Parameters, offered: [LoginMethod]) throws(APIError) {
        let requested = try parameters.optionalText("mechanism")
        let passwords = offered.filter { if case .password = $0 { true } else { false } }
        methods =
            requested == nil && !passwords.isEmpty
            ? passwords : Array(offered.filter { $0.name == requested ?? $0.name }.prefix(1))
        func requiredFormField(_ name: String, bytesMax: Int = Int(Int16.max)) throws(APIError)
            -> String
        {
            let text = try parameters.optionalText(name, bytesMax: bytesMax) ?? ""
            // Reject control characters, because they separate the fields of SASL messages and of HTTP headers.
            guard !text.isEmpty, text.utf8.allSatisfy({ $0 >= 0x20 }) else {
                throw parameters.invalidValueError(name, "text without control characters")
            }
            return text
        }
        switch methods.first {
        case nil:
            throw parameters.invalidValueError(
                "mechanism", "one of \(offered.map(\.name).joined(separator: ", "))")
        case .password, .delegationToken:
            (name, secret) = (
                try requiredFormField("username", bytesMax: Self.userBytesMax),
                try requiredFormField("password")
            )
        case .accessToken: (name, secret) = ("", try requiredFormField("password"))
        case .certificate:
            let key = try parameters.optionalText("key", bytesMax: Self.keyBytesMax) ?? ""
            let chain =
                try parameters.optionalText("certificate", bytesMax: Self.certificateBytesMax) ?? ""
            // Reject a private key in the certificate field, because it would bypass the `keyBytesMax` limit.
            guard !chain.utf8.contains("PRIVATE KEY".utf8) else {
                throw parameters.invalidValueError("certificate", "PEM certificates without a key")
            }
            (name, secret) = ("", chain + "\n" + key)
        }
    }

    /// Returns the user's name and the client configurations with which to attempt the login. The name is unverified
    /// until the cluster has accepted one of the configurations.
    ///
    /// - Throws: `login_failed` for an unknown delegation token, and for an invalid or untrusted certificate.
    func resolveCredentials(
        _ base: ClientConfiguration, node: ConsoleSettings.Node?, transport: any Transport
    ) async throws(APIError) -> (user: Identifier, candidates: [ClientConfiguration]) {
        var user = Identifier(name)
        var candidates: [ClientConfiguration] = []
        for method in methods {
            var client = base
            switch method {
            case .password(.scram(let scram)):
                client.credentials = .scram(scram, user: name, password: secret, isToken: false)
            case .password: client.credentials = .plain(user: name, password: secret)
            case .accessToken(let claim):
                user = Self.subject(of: grant?.tokens.accessToken ?? secret, in: claim)
                client.credentials = .token(grant.map { .renewable($0.source) } ?? .issued(secret))
            case .delegationToken(let scram):
                guard let owner = await node?.principal(.delegationToken(id: Identifier(name)))
                else {
                    throw .credentialsRejected
                }
                user = owner.principalName
                client.credentials = .scram(scram, user: name, password: secret, isToken: true)
            case .certificate(let listener, let trustStore):
                let subject = try verifiedCertificateSubject(trustStore: trustStore, transport)
                guard
                    let principal = await node?.principal(
                        .certificate(subject: subject, listener: listener))
                else {
                    throw APIError(
                        .loginFailed,
                        "No rule in ssl.principal.mapping.rules matches the subject \(subject).")
                }
                user = principal.principalName
                client.tls?.keyStore = .pemText(secret, password: nil)
            }
            candidates.append(client)
        }
        return (user, candidates)
    }

    /// Verifies the client certificate and returns its subject. The brokers verify the certificate again, but this
    /// check gives a precise error without waiting for a timeout.
    private func verifiedCertificateSubject(
        trustStore: TLSSettings.Store?, _ transport: any Transport
    ) throws(APIError) -> String {
        var tls = TLSSettings()
        (tls.keyStore, tls.trustStore) = (.pemText(secret, password: nil), trustStore)
        tls.verifiesOwnCertificate = true
        // The response omits the TLS library's error message, because the message can contain local file paths.
        let failure = APIError(
            .loginFailed,
            "The certificate was not accepted. It must be in PEM format with its unencrypted private key, must "
                + "not have expired, and must be issued by an authority that the brokers trust.")
        let subject: String?
        do { subject = try transport.makeTLSContext(tls).subject } catch { throw failure }
        guard let subject else { throw failure }
        return subject
    }

    /// Returns the user name from the given claim of the JWT. The name in the login form is unverified and is ignored.
    static func subject(of token: String, in claim: String) -> Identifier {
        let subject = JWT(token[...])?.claims[claim]?.string
        return Identifier(
            subject.map { String($0.prefix(Self.userBytesMax)) } ?? "(token without a subject)")
    }
}

extension APIError {
    static let credentialsRejected = APIError(
        .loginFailed, "The cluster did not accept these credentials.")
    static let accessTokenRejected = APIError(
        .loginFailed,
        "The identity provider accepted the login, but the brokers rejected its access token. The broker's log "
            + "has the cause. A common cause is a token without the audience that the brokers expect."
    )
    static let tooManyLogins = APIError(
        .rateLimited, "Too many logins are in progress.", retryAfter: .seconds(1))
}

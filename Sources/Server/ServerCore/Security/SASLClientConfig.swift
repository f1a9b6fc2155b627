internal import Configuration
internal import Model
internal import Ports
internal import SASL
internal import Telemetry

/// The SASL client configuration with which this node authenticates to other nodes on one listener.
final class SASLClientConfig: Sendable {
    private let mechanism: SASLMechanism
    private let options: [Identifier: String]
    /// The path of the OAuth token file. Tokens expire, so the node reads the file for every authentication.
    private let tokenPath: String?
    /// The Kerberos login or token endpoint, or nil if the node has its credentials itself.
    private let externalLogin: Result<ExternalLogin?, ConfigError>
    private let world: NodeEnvironment
    private let log: Log

    init(_ configuration: NodeConfiguration, listener: String, _ world: NodeEnvironment, _ log: Log)
    {
        let settings = configuration.settings
        guard let mechanism = configuration.interNodeMechanism(on: listener) else {
            preconditionFailure("Startup validation requires a SASL mechanism for this listener.")
        }
        self.mechanism = mechanism
        options = settings.loginOptions(of: listener, by: mechanism) ?? [:]
        tokenPath =
            mechanism == .oauthBearer
            ? settings.text(
                "sasl.oauthbearer.token.endpoint.url", of: listener, by: mechanism
            ).flatMap { BrokerSettings.path(ofURL: $0) } : nil
        externalLogin = Result { () throws(ConfigError) in
            try settings.externalLogin(of: listener, by: mechanism)
        }
        self.world = world
        self.log = log
    }

    /// Starts authentication on a connection. `offered` is the range of SaslAuthenticate versions that the peer
    /// supports.
    func begin(
        clientID: Identifier, offered: ClosedRange<Int16>?, on loop: any EventLoop
    ) throws(ClientAuthenticationError) -> SASLClientAuthenticator {
        let credentials: ClientCredentials
        do throws(ClientCredentials.InvalidOption) {
            credentials = try self.credentials()
        } catch {
            throw ClientAuthenticationError(error.description)
        }
        return try SASLClientAuthenticator(
            credentials, clientID: clientID, offered: offered,
            nonce: SASLNonce.make { world.entropy.next() }, now: loop.wallTime)
    }

    func credentials() throws(ClientCredentials.InvalidOption) -> ClientCredentials {
        switch externalLogin {
        case .failure(let error): throw ClientCredentials.InvalidOption(error.description)
        case .success(let login?): return .external(login)
        case .success(nil):
            return try ClientCredentials(mechanism, options: options, token: try token())
        }
    }

    /// Throws if the node may not contact its token endpoint.
    func checkTokenEndpoint() throws(LoginError) {
        guard case .success(.oauth(let endpoint)?) = externalLogin else { return }
        try world.requireIdentityProvider().checkAllowed(oauthURL: endpoint.url)
    }

    /// Starts the exchange that produces the tokens of an external login for the node at `host`.
    func makeExchange(
        _ login: ExternalLogin, host: String
    ) throws(ClientAuthenticationError) -> any ExternalSASLExchange<SASLClientToken> {
        do throws(LoginError) {
            return try world.requireIdentityProvider().makeClientExchange(login, host: host)
        } catch {
            throw ClientAuthenticationError(error.description)
        }
    }

    private func token() throws(ClientCredentials.InvalidOption) -> String? {
        guard let tokenPath else { return nil }
        do throws(FileError) {
            let text = try world.fileSystem.readSmallTextFile(of: tokenPath)
            return String(text.filter { !$0.isWhitespace })
        } catch {
            throw ClientCredentials.InvalidOption("\(error)")
        }
    }

    /// Logs that authentication to another node failed. The node retries, so the message is rate limited.
    func logFailure(_ failure: ClientAuthenticationError, at address: String) {
        log.write(
            .error, "peerAuthenticationFailed", peer: address,
            [
                "peer": address, "mechanism": mechanism.name,
                "user": options["username"] ?? options["principal"] ?? "", "cause": failure,
            ])
    }
}

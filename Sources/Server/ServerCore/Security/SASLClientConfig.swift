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
            credentials = try ClientCredentials(mechanism, options: options, token: try token())
        } catch {
            throw ClientAuthenticationError(error.description)
        }
        return try SASLClientAuthenticator(
            credentials, clientID: clientID, offered: offered,
            nonce: SASLNonce.make { world.entropy.next() }, now: loop.wallTime)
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
                "user": options["username"] ?? "", "cause": failure,
            ])
    }
}

internal import Configuration
internal import Model
internal import Ports
internal import SASL
internal import Telemetry

/// How this node logs in at others on one kind of listener.
final class NodeLogin: Sendable {
    private let mechanism: SASLMechanism
    private let options: [Identifier: String]
    /// The file with its token, which is read for each login, as tokens expire.
    private let tokenPath: String?
    private let world: World
    private let log: Log

    init(_ configuration: NodeConfiguration, listener: String, _ world: World, _ log: Log) {
        let settings = configuration.settings
        guard let mechanism = configuration.ownMechanism(on: listener) else {
            preconditionFailure("a node without a mechanism is refused at the start")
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

    /// A login on a connection whose other side speaks these versions of SaslAuthenticate.
    func begin(
        clientID: Identifier, offered: ClosedRange<Int16>?, on loop: any Loop
    ) throws(LoginFailure) -> ClientLogin {
        let credentials: ClientCredentials
        do throws(ClientCredentials.Lack) {
            credentials = try ClientCredentials(mechanism, options: options, token: try token())
        } catch {
            throw LoginFailure(error.description)
        }
        return try ClientLogin(
            credentials, clientID: clientID, offered: offered,
            nonce: LoginNonce.make { world.entropy.next() }, now: loop.wallTime)
    }

    private func token() throws(ClientCredentials.Lack) -> String? {
        guard let tokenPath else { return nil }
        do throws(FileError) {
            let text = try world.fileSystem.shortText(of: tokenPath)
            return String(text.filter { !$0.isWhitespace })
        } catch {
            throw ClientCredentials.Lack("\(error)")
        }
    }

    /// Another node did not let this one in. It will be asked again, and the log tells now and then.
    func failed(_ failure: LoginFailure, at address: String) {
        log.write(
            .error, "loginFailed", peer: address,
            [
                "peer": address, "mechanism": mechanism.name,
                "user": options["username"] ?? "", "cause": failure,
            ])
    }
}

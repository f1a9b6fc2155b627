internal import Bytes
internal import Configuration
internal import Model
public import Ports
public import SASL

/// The keytab and the principal mapping rules of a listener that enables GSSAPI.
public struct KerberosServerConfig: Sendable {
    private let acceptor: any KerberosAcceptor
    private let namer: KerberosShortNamer

    /// Parses the rules and checks the keytab. May block on disk I/O.
    init(_ settings: BrokerSettings, listener: String, _ world: NodeEnvironment) throws(LoginError)
    {
        let options = settings.loginOptions(of: listener, by: .gssapi) ?? [:]
        acceptor = try world.requireIdentityProvider()
            .makeKerberosAcceptor(KerberosLogin(options: options))
        let rules = settings.text(
            "sasl.kerberos.principal.to.local.rules", of: listener, by: .gssapi)
        do throws(ConfigError) {
            namer = try KerberosShortNamer(
                SettingKind.entries(rules ?? ""), defaultRealm: acceptor.defaultRealm)
        } catch {
            throw LoginError(error.description)
        }
    }

    public func makeExchange() -> any ExternalSASLExchange<KerberosServerStep> {
        acceptor.makeExchange()
    }

    /// Converts the result of a Kerberos step for the SASL state machine, and maps the client's principal to a user.
    public func step(
        for result: Result<KerberosServerStep, LoginError>
    ) -> Result<SASLServerExchange.Step, ServerAuthenticationError> {
        Result { () throws(ServerAuthenticationError) in
            switch result {
            case .failure(let error): throw ServerAuthenticationError(cause: error.description)
            case .success(.challenge(let token)): return .challenge(token)
            case .success(.authenticated(let principal)):
                let name = try namer.name(for: principal)
                return .authenticated(
                    AuthenticatedIdentity(principal: "User:\(name)"), serverMessage: .empty)
            }
        }
    }
}

extension NodeEnvironment {
    func requireIdentityProvider() throws(LoginError) -> any IdentityProvider {
        guard let identityProvider else {
            throw LoginError("This environment supports neither Kerberos nor OAuth endpoints.")
        }
        return identityProvider
    }
}

internal import Bytes
internal import Model
internal import Ports

/// The client side of the SASL mechanism GSSAPI (RFC 4752 §3.1), with mutual authentication.
///
///     initial ──► initiating ──► awaitingOffer ──► finished
struct GSSAPIClient: BlockingMechanism {
    private enum State: Sendable {
        case initial
        case initiating(KerberosContext)
        /// The handshake is complete, and the server is about to offer its security layers.
        case awaitingOffer(KerberosContext)
        case finished
    }

    private let login: KerberosLogin
    /// The server's host-based service name, such as `kafka@broker1.example.com`.
    private let service: String
    private let renewer: TicketRenewer
    private var state = State.initial

    init(_ login: KerberosLogin, host: String, renewer: TicketRenewer) {
        self.login = login
        service = "\(login.serviceName)@\(host)"
        self.renewer = renewer
    }

    mutating func evaluate(_ token: SharedBytes) throws(LoginError) -> SASLClientToken {
        let current = state
        state = .finished
        switch current {
        case .initial: return try start()
        case .initiating(let context): return try initiate(token, context)
        case .awaitingOffer(let context):
            guard try context.unwrapSecurityLayers(token) & KerberosContext.noSecurityLayer != 0
            else { throw LoginError("the server requires a GSSAPI security layer") }
            return SASLClientToken(try context.wrapNoSecurityLayer(), isLast: true)
        case .finished: throw LoginError("the server sent a token after the GSSAPI exchange")
        }
    }

    /// Returns the first token. As in Java, the ticket cache takes precedence over the keytab.
    private mutating func start() throws(LoginError) -> SASLClientToken {
        if login.usesTicketCache {
            do throws(LoginError) {
                let context = try KerberosContext()
                try context.acquireCachedCredentials(login)
                let token = try initiate(.empty, context)
                renewer.register(login)
                return token
            } catch {
                guard login.usesKeytab else { throw error }
            }
        }
        let context = try KerberosContext()
        try context.acquireKeytabCredentials(login)
        return try initiate(.empty, context)
    }

    private mutating func initiate(
        _ token: SharedBytes, _ context: KerberosContext
    ) throws(LoginError) -> SASLClientToken {
        let output = try context.initiate(service: service, token)
        state = output.isComplete ? .awaitingOffer(context) : .initiating(context)
        return SASLClientToken(output.token, isLast: false)
    }
}

internal import Bytes
internal import Model
internal import Platform
internal import Ports

/// The server side of the SASL mechanism GSSAPI (RFC 4752 §3.2).
///
///     initial ──► accepting ──► (awaitingAcknowledgement) ──► awaitingSelection ──► finished
///
/// Every exchange reads the keytab, so a replaced keytab takes effect without a restart.
struct GSSAPIServer: BlockingMechanism {
    private enum State: Sendable {
        case initial
        case accepting(KerberosContext)
        /// The server has sent its last handshake token, to which the client replies with an empty token.
        case awaitingAcknowledgement(KerberosContext)
        /// The server has offered its security layers.
        case awaitingSelection(KerberosContext)
        case finished
    }

    private let login: KerberosLogin
    private var state = State.initial

    init(_ login: KerberosLogin) { self.login = login }

    mutating func evaluate(_ token: SharedBytes) throws(LoginError) -> KerberosServerStep {
        let current = state
        state = .finished
        switch current {
        case .initial:
            let context = try KerberosContext()
            try context.acquireServerCredentials(login)
            return try accept(token, context)
        case .accepting(let context): return try accept(token, context)
        case .awaitingAcknowledgement(let context): return try offerSecurityLayers(context)
        case .awaitingSelection(let context):
            guard try context.unwrapSecurityLayers(token) == KerberosContext.noSecurityLayer else {
                throw LoginError("the client selected a GSSAPI security layer that was not offered")
            }
            // As in Kafka, the client's authorization ID is ignored.
            return .authenticated(principal: try context.clientPrincipal())
        case .finished: throw LoginError("the client sent a token after the GSSAPI exchange")
        }
    }

    private mutating func accept(
        _ token: SharedBytes, _ context: KerberosContext
    ) throws(LoginError) -> KerberosServerStep {
        guard !token.isEmpty else { throw LoginError("the client sent an empty GSSAPI token") }
        let output = try context.accept(token)
        if output.isComplete, output.token.isEmpty { return try offerSecurityLayers(context) }
        state = output.isComplete ? .awaitingAcknowledgement(context) : .accepting(context)
        return .challenge(output.token)
    }

    private mutating func offerSecurityLayers(
        _ context: KerberosContext
    ) throws(LoginError) -> KerberosServerStep {
        let offer = try context.wrapNoSecurityLayer()
        state = .awaitingSelection(context)
        return .challenge(offer)
    }
}

/// A `KerberosAcceptor` whose keytab has been checked.
struct KeytabAcceptor: KerberosAcceptor {
    let defaultRealm: String
    private let login: KerberosLogin
    private let pool: BoundedWorkerPool

    init(_ login: KerberosLogin, on pool: BoundedWorkerPool) throws(LoginError) {
        let context = try KerberosContext()
        do throws(LoginError) {
            try context.acquireServerCredentials(login)
        } catch {
            throw LoginError("\(error). Check keyTab and principal in the JAAS configuration.")
        }
        defaultRealm = try context.defaultRealm()
        self.login = login
        self.pool = pool
    }

    func makeExchange() -> any ExternalSASLExchange<KerberosServerStep> {
        BlockingExchange(GSSAPIServer(login), on: pool)
    }
}

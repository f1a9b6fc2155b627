internal import Bytes
internal import ClientCore
internal import Model
internal import Ports
internal import SASL

/// The SASL tokens that come from Kerberos or from an OAuth token endpoint.
extension ClientDriver {
    /// Requests the connection's next token from the identity provider, and passes the result to the state machine.
    func requestToken(_ request: SASLTokenRequest, for id: ConnectionID, host: String) {
        guard let provider = runtime.identityProvider else {
            let error = LoginError(
                "\(request.login.mechanism.name) requires ClientRuntime.identityProvider to be set")
            return tokenProduced(.failure(error), for: id)
        }
        if request.challenge == nil {
            tokenExchanges[id] = provider.makeClientExchange(request.login, host: host)
        }
        let driver = LoopBound(self, on: runtime.loop)
        tokenExchanges[id]?.evaluate(request.challenge ?? .empty) { result in
            driver.post { $0.tokenProduced(result, for: id) }
        }
    }

    private func tokenProduced(_ result: Result<SASLClientToken, LoginError>, for id: ConnectionID)
    {
        switch result {
        case .success(let token):
            if token.isLast { tokenExchanges[id] = nil }
            core.saslTokenProduced(token.bytes, isLast: token.isLast, on: id, now: now)
        case .failure(let error):
            tokenExchanges[id] = nil
            core.saslTokenFailed(
                error.description, isRetriable: error.isRetriable, on: id, now: now)
        }
        scheduleAdvance()
    }
}

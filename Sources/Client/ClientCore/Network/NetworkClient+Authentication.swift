internal import Bytes
internal import Model
internal import SASL
internal import Wire

/// SASL authentication before a connection's first request, and re-authentication before the session expires.
extension NetworkClient {
    mutating func authenticate(_ index: Int, on id: ConnectionID, now: Instant) {
        guard let credentials = configuration.credentials else {
            preconditionFailure("SASL authentication requires credentials")
        }
        connections[index].state = .authenticating(id)
        connections[index].slowAfter = now + configuration.slowResponseThreshold
        connections[index].hasFailedQueuedRequests = false
        let nonce = SASLNonce.make { random.next() }
        do throws(ClientAuthenticationError) {
            var authenticator = try SASLClientAuthenticator(
                credentials, clientID: configuration.clientID,
                offered: connections[index].versions[.saslAuthenticate], nonce: nonce, now: wallTime
            )
            let frame = try authenticator.begin(
                correlationID: connections[index].takeCorrelationID())
            send(frame, of: authenticator, .saslHandshake, index, on: id, now: now)
        } catch {
            handleAuthenticationFailure(index, error, now: now)
        }
    }

    private mutating func send(
        _ frame: SharedBytes, of authenticator: SASLClientAuthenticator, _ key: ApiKey,
        _ index: Int,
        on id: ConnectionID, now: Instant
    ) {
        effects.append(.send(id, frame))
        connections[index].authenticator = authenticator
        connections[index].inFlight.append(
            NodeConnection.InFlightRequest(
                purpose: nil, apiKey: key, version: 0, correlationID: authenticator.correlationID,
                sentAt: now, deadline: now + configuration.requestTimeout))
    }

    mutating func handleAuthenticationResponse(
        _ index: Int, _ frame: SharedBytes, on id: ConnectionID, now: Instant
    ) {
        guard var authenticator = connections[index].authenticator else {
            preconditionFailure("a SASL response arrived without an authentication in progress")
        }
        do throws(ClientAuthenticationError) {
            let step = try authenticator.received(
                frame, next: connections[index].takeCorrelationID())
            switch step {
            case .send(let next):
                send(next, of: authenticator, .saslAuthenticate, index, on: id, now: now)
            case .requestToken(let request):
                connections[index].authenticator = authenticator
                effects.append(
                    .requestSASLToken(id, request, host: connections[index].address.host))
            case .authenticated(let renewal):
                connections[index].authenticator = nil
                connections[index].reauthenticationTime = renewal.map { now + $0 } ?? .distantFuture
                markReady(index, on: id, now: now)
            }
        } catch {
            handleAuthenticationFailure(index, error, now: now)
        }
    }

    /// Sends a token from Kerberos or a token endpoint, unless the connection has closed in the meantime.
    mutating func sendExternalToken(
        _ token: SharedBytes, isLast: Bool, on id: ConnectionID, now: Instant
    ) {
        guard let index = indexByConnection[id],
            var authenticator = connections[index].authenticator
        else { return }
        do throws(ClientAuthenticationError) {
            let frame = try authenticator.resume(
                with: token, isLast: isLast, next: connections[index].takeCorrelationID())
            send(frame, of: authenticator, .saslAuthenticate, index, on: id, now: now)
        } catch {
            handleAuthenticationFailure(index, error, now: now)
        }
    }

    mutating func externalTokenFailed(
        _ cause: String, isRetriable: Bool, on id: ConnectionID, now: Instant
    ) {
        guard let index = indexByConnection[id] else { return }
        guard !isRetriable else { return disconnect(index, because: cause, now: now) }
        handleAuthenticationFailure(index, ClientAuthenticationError(cause), now: now)
    }

    private mutating func handleAuthenticationFailure(
        _ index: Int, _ failure: ClientAuthenticationError, now: Instant
    ) {
        let address = connections[index].address.description
        closeWithError(
            index, .authenticationFailed(peer: address, reason: failure.description), now: now)
    }
}

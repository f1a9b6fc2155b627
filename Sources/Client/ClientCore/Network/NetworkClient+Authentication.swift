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
        links[index].state = .authenticating(id)
        links[index].slowAfter = now + configuration.slowResponseThreshold
        links[index].hasFailedQueuedRequests = false
        let nonce = SASLNonce.make { random.next() }
        do throws(ClientAuthenticationError) {
            var authenticator = try SASLClientAuthenticator(
                credentials, clientID: configuration.clientID,
                offered: links[index].versions[.saslAuthenticate], nonce: nonce, now: wallTime)
            let frame = try authenticator.begin(correlationID: links[index].takeCorrelationID())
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
        links[index].authenticator = authenticator
        links[index].inFlight.append(
            NodeConnection.InFlightRequest(
                purpose: nil, apiKey: key, version: 0, correlationID: authenticator.correlationID,
                sentAt: now, deadline: now + configuration.requestTimeout))
    }

    mutating func handleAuthenticationResponse(
        _ index: Int, _ frame: SharedBytes, on id: ConnectionID, now: Instant
    ) {
        guard var authenticator = links[index].authenticator else {
            preconditionFailure("a SASL response arrived without an authentication in progress")
        }
        do throws(ClientAuthenticationError) {
            let step = try authenticator.received(frame, next: links[index].takeCorrelationID())
            switch step {
            case .send(let next):
                send(next, of: authenticator, .saslAuthenticate, index, on: id, now: now)
            case .authenticated(let renewal):
                links[index].authenticator = nil
                links[index].reauthenticationTime = renewal.map { now + $0 } ?? .distantFuture
                markReady(index, on: id, now: now)
            }
        } catch {
            handleAuthenticationFailure(index, error, now: now)
        }
    }

    private mutating func handleAuthenticationFailure(
        _ index: Int, _ failure: ClientAuthenticationError, now: Instant
    ) {
        let address = links[index].address.description
        closeWithError(
            index, .authenticationFailed(peer: address, reason: failure.description), now: now)
    }
}

internal import Bytes
internal import Model
internal import SASL
internal import Wire

/// SASL authentication before a connection's first request, and re-authentication before the session expires.
extension Network {
    mutating func logIn(_ index: Int, on id: ConnectionID, now: Instant) {
        guard let credentials = configuration.credentials else {
            preconditionFailure("SASL authentication requires credentials")
        }
        links[index].state = .loggingIn(id)
        links[index].slowAfter = now + configuration.patience
        links[index].hasHandedBack = false
        let nonce = LoginNonce.make { random.next() }
        do throws(LoginFailure) {
            var login = try ClientLogin(
                credentials, clientID: configuration.clientID,
                offered: links[index].versions[.saslAuthenticate], nonce: nonce, now: wallTime)
            let frame = try login.begin(correlationID: links[index].takeCorrelationID())
            send(frame, of: login, .saslHandshake, index, on: id, now: now)
        } catch {
            refused(index, error, now: now)
        }
    }

    private mutating func send(
        _ frame: SharedBytes, of login: ClientLogin, _ key: ApiKey, _ index: Int,
        on id: ConnectionID, now: Instant
    ) {
        effects.append(.send(id, frame))
        links[index].login = login
        links[index].inFlight.append(
            Link.InFlight(
                purpose: nil, apiKey: key, version: 0, correlationID: login.correlationID,
                sentAt: now, deadline: now + configuration.requestTimeout))
    }

    mutating func loginAnswered(
        _ index: Int, _ frame: SharedBytes, on id: ConnectionID, now: Instant
    ) {
        guard var login = links[index].login else {
            preconditionFailure("a SASL response arrived without an authentication in progress")
        }
        do throws(LoginFailure) {
            let step = try login.received(frame, next: links[index].takeCorrelationID())
            switch step {
            case .send(let next):
                send(next, of: login, .saslAuthenticate, index, on: id, now: now)
            case .proved(let renewal):
                links[index].login = nil
                links[index].renewalAt = renewal.map { now + $0 } ?? .distantFuture
                opened(index, on: id, now: now)
            }
        } catch {
            refused(index, error, now: now)
        }
    }

    private mutating func refused(_ index: Int, _ failure: LoginFailure, now: Instant) {
        let address = links[index].address.description
        giveUp(index, .notLoggedIn(peer: address, reason: failure.description), now: now)
    }
}

internal import Bytes
internal import Cryptography
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import SASL
internal import ServerCore
internal import Telemetry

extension ConnectionManager {
    /// Returns the credentials, token keys and current time that the SASL server needs to verify a client.
    func authenticationContext(of authConfig: NodeAuthConfig.ListenerAuthConfig)
        -> SASLServerContext
    {
        SASLServerContext(
            credential: { [self] in credential($0) ?? fakeCredential(for: $0) },
            tokenKeys: authConfig.keys?.keys(at: context.loop.now) ?? JWKS(),
            now: context.loop.wallTime)
    }

    private func credential(_ name: ScramLookupKey) -> ScramCredential? {
        guard !name.isToken else { return credential(ofToken: name.name, name.mechanism) }
        let key = ScramCredentialKey(user: name.name, mechanism: name.mechanism.rawValue)
        guard let record = credentials[key] else { return nil }
        return ScramCredential(
            keys: ScramKeys(storedKey: record.storedKey, serverKey: record.serverKey),
            salt: record.salt, iterations: record.iterations,
            identity: AuthenticatedIdentity(principal: "User:\(name.name)"))
    }

    private func credential(
        ofToken id: Identifier, _ mechanism: ScramMechanism
    ) -> ScramCredential? {
        do throws(CryptographyError) {
            return try delegationTokenCredential(id, mechanism).map {
                ScramCredential(
                    keys: $0.keys, salt: $0.salt, iterations: $0.iterations,
                    identity: AuthenticatedIdentity(
                        principal: $0.owner, expiry: $0.expiry, isTokenAuthenticated: true))
            }
        } catch {
            context.node.log.write(
                .error, "tokenAuthenticationFailed", peer: "tokens", ["cause": error])
            return nil
        }
    }

    /// Returns a fake credential for an unknown user, so that the SCRAM exchange does not reveal whether the user
    /// exists. It resembles the real credentials and is the same on every node and for every attempt.
    private func fakeCredential(for name: ScramLookupKey) -> ScramCredential {
        var template: UserScramCredentialRecord?
        for (_, record) in credentials {
            template = record
            break
        }
        let key = SharedBytes(utf8: context.node.clusterID)
        let noise: SharedBytes
        do throws(CryptographyError) {
            noise = try name.mechanism.signature(
                over: SharedBytes(utf8: name.name.text), serverKey: key)
        } catch {
            noise = SharedBytes(utf8: SASLNonce.make { context.node.world.entropy.next() })
        }
        // No client can pass verification, because that would require a hash preimage of `noise`.
        let keys = ScramKeys(storedKey: noise, serverKey: noise)
        return ScramCredential(
            keys: keys, salt: noise[0..<min(template?.salt.count ?? 24, noise.count)],
            iterations: template?.iterations ?? ScramMechanism.iterations.lowerBound,
            identity: AuthenticatedIdentity(principal: "User:\(name.name)"))
    }
}

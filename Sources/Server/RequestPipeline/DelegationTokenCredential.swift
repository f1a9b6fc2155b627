internal import Bytes
internal import Cryptography
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore

/// The credential that verifies SCRAM authentication with `tokenauth=true`. The user name is the ID of a delegation
/// token, and the password is the token's HMAC in Base64 (KIP-48).
struct DelegationTokenCredential: Sendable {
    /// The token's owner, such as `User:ann`. The client is authorized as this principal.
    let owner: Identifier
    /// The time at which the token, and the session authenticated with it, expires.
    let expiry: Timestamp
    let keys: ScramKeys
    let salt: SharedBytes
    let iterations: Int32
}

extension ConnectionManager {
    /// Returns the credential of a delegation token. Returns nil if the token is unknown or expired, or if
    /// `delegation.token.secret.key` is not set.
    func delegationTokenCredential(
        _ id: Identifier, _ mechanism: ScramMechanism
    ) throws(CryptographyError) -> DelegationTokenCredential? {
        guard let keyCache = context.node.tokenKeys, let token = context.image.delegationToken(id),
            !token.isExpired(at: context.loop.wallTime)
        else { return nil }
        return DelegationTokenCredential(
            owner: token.owner, expiry: Timestamp(token.expirationTimestamp),
            keys: try keyCache.keys(ofToken: id, mechanism),
            salt: DelegationTokenSecret.salt(ofToken: id.text),
            iterations: DelegationTokenSecret.iterations)
    }
}

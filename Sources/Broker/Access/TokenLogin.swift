internal import Bytes
internal import Cryptography
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports

/// What a SCRAM login with `tokenauth=true` is checked against: the user's name is a token's id, and the password the
/// token's signature in base64 (KIP-48).
struct TokenLogin: Sendable {
    /// Whose rights the client gets, as `User:ann`.
    let owner: Identifier
    /// From then on the login is worth nothing.
    let expiry: Timestamp
    let keys: ScramKeys
    let salt: SharedBytes
    let iterations: Int32
}

extension Shard {
    /// What a login by the token of that id is checked against; nil if there is no such token, or not any more, and
    /// where no secret is set that tokens could be signed with.
    func tokenLogin(
        _ id: Identifier, _ mechanism: ScramMechanism
    ) throws(CryptographyError) -> TokenLogin? {
        guard let known = node.tokenKeys, let token = image.delegationToken(id),
            !token.isExpired(at: loop.wallTime)
        else { return nil }
        return TokenLogin(
            owner: token.owner, expiry: Timestamp(token.expirationTimestamp),
            keys: try known.keys(ofToken: id, mechanism), salt: TokenSecret.salt(ofToken: id.text),
            iterations: TokenSecret.iterations)
    }
}

internal import Bytes
internal import Configuration
internal import Cryptography
internal import InternalRecords
internal import Metadata
internal import Model
internal import Synchronization

/// What the secret of delegation tokens makes of them, for all loops. Clients show a token's signature and not its
/// id, and keys for a login take milliseconds to make, so all of it is made once.
final class TokenKeys: Sendable {
    private struct Login: Hashable {
        let token: Identifier
        let mechanism: ScramMechanism
    }

    /// The signatures of known tokens, both ways.
    private struct Signatures {
        var ofTokens: [Identifier: SharedBytes] = [:]
        var tokens: [SharedBytes: Identifier] = [:]
        /// Up to where the metadata's tokens are known.
        var position = MetadataPosition.start
    }

    /// Logins that are remembered; then it begins anew.
    static let loginsMax = 10_000

    private let secret: TokenSecret
    private let logins = Mutex<[Login: ScramKeys]>([:])
    private let signatures = Mutex(Signatures())

    init(_ secret: TokenSecret) { self.secret = secret }

    func signature(ofToken id: Identifier) throws(CryptographyError) -> SharedBytes {
        try secret.signature(ofToken: id.text)
    }

    /// What a login by a token is compared with.
    func keys(
        ofToken id: Identifier, _ mechanism: ScramMechanism
    ) throws(CryptographyError) -> ScramKeys {
        let login = Login(token: id, mechanism: mechanism)
        if let keys = logins.withLock({ $0[login] }) { return keys }
        let keys = try secret.keys(ofToken: id.text, mechanism)
        logins.withLock { logins in
            if logins.count >= Self.loginsMax { logins.removeAll() }
            logins[login] = keys
        }
        return keys
    }

    /// The id of the token with that signature; nil if no token has it.
    func token(
        signed signature: SharedBytes, in image: MetadataImage
    ) throws(CryptographyError) -> Identifier? {
        try signatures.withLock { known throws(CryptographyError) -> Identifier? in
            if let id = known.tokens[signature] { return id }
            // It is of a token issued since, or of none; a look at all tokens for each wrong one would be dear.
            guard known.position != image.position else { return nil }
            var current = Signatures(position: image.position)
            for token in image.allDelegationTokens {
                let id = token.tokenID
                var signature = known.ofTokens[id]
                if signature == nil { signature = try secret.signature(ofToken: id.text) }
                current.ofTokens[id] = signature
                if let signature { current.tokens[signature] = id }
            }
            known = current
            return known.tokens[signature]
        }
    }
}

extension BrokerSettings {
    /// What delegation tokens are signed with; nil where there are none.
    var tokenSecret: TokenSecret? {
        text("delegation.token.secret.key").flatMap { $0.isEmpty ? nil : TokenSecret($0) }
    }
}

package import Bytes
internal import Configuration
package import Cryptography
internal import InternalRecords
package import Metadata
package import Model
internal import Synchronization

/// A cache of the HMACs and SCRAM keys of delegation tokens, shared by all event loops. Requests identify a token by
/// its HMAC rather than its ID, and deriving SCRAM keys takes milliseconds, so both are computed only once.
package final class TokenKeys: Sendable {
    private struct Login: Hashable {
        let token: Identifier
        let mechanism: ScramMechanism
    }

    /// The HMACs of the known tokens, indexed by token ID and by HMAC.
    private struct Signatures {
        var ofTokens: [Identifier: SharedBytes] = [:]
        var tokens: [SharedBytes: Identifier] = [:]
        /// The metadata position at which the indexes were built.
        var position = MetadataPosition.start
    }

    /// The maximum number of cached SCRAM keys. The cache is cleared when it reaches this size.
    static let loginsMax = 10_000

    private let secret: TokenSecret
    private let logins = Mutex<[Login: ScramKeys]>([:])
    private let signatures = Mutex(Signatures())

    init(_ secret: TokenSecret) { self.secret = secret }

    package func signature(ofToken id: Identifier) throws(CryptographyError) -> SharedBytes {
        try secret.signature(ofToken: id.text)
    }

    /// Returns the SCRAM keys against which authentication with a token is verified.
    package func keys(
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

    /// Returns the ID of the token whose HMAC is `signature`, or nil if there is no such token.
    package func token(
        signed signature: SharedBytes, in image: MetadataImage
    ) throws(CryptographyError) -> Identifier? {
        try signatures.withLock { known throws(CryptographyError) -> Identifier? in
            if let id = known.tokens[signature] { return id }
            // The HMAC is invalid or belongs to a new token. Scanning all tokens is expensive, so rebuild the indexes
            // only if the metadata has changed.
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
    /// The secret that signs delegation tokens. Nil if delegation tokens are disabled.
    var tokenSecret: TokenSecret? {
        text("delegation.token.secret.key").flatMap { $0.isEmpty ? nil : TokenSecret($0) }
    }
}

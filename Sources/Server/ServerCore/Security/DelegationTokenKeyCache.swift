public import Bytes
internal import Configuration
public import Cryptography
internal import InternalRecords
public import Metadata
public import Model
internal import Synchronization

/// A cache of the HMACs and SCRAM keys of delegation tokens, shared by all event loops. Requests identify a token by
/// its HMAC rather than its ID, and deriving SCRAM keys takes milliseconds, so both are computed only once.
public final class DelegationTokenKeyCache: Sendable {
    private struct ScramCacheKey: Hashable {
        let token: Identifier
        let mechanism: ScramMechanism
    }

    /// The HMACs of the known tokens, indexed by token ID and by HMAC.
    private struct HMACIndex {
        var hmacsByTokenID: [Identifier: SharedBytes] = [:]
        var tokenIDsByHMAC: [SharedBytes: Identifier] = [:]
        /// The metadata position at which the indexes were built.
        var position = MetadataPosition.start
    }

    /// The maximum number of cached SCRAM keys. The cache is cleared when it reaches this size.
    static let scramKeysMax = 10_000

    private let secret: DelegationTokenSecret
    private let scramKeys = Mutex<[ScramCacheKey: ScramKeys]>([:])
    private let signatures = Mutex(HMACIndex())

    init(_ secret: DelegationTokenSecret) { self.secret = secret }

    public func signature(ofToken id: Identifier) throws(CryptographyError) -> SharedBytes {
        try secret.signature(ofToken: id.text)
    }

    /// Returns the SCRAM keys against which authentication with a token is verified.
    public func keys(
        ofToken id: Identifier, _ mechanism: ScramMechanism
    ) throws(CryptographyError) -> ScramKeys {
        let cacheKey = ScramCacheKey(token: id, mechanism: mechanism)
        if let keys = scramKeys.withLock({ $0[cacheKey] }) { return keys }
        let keys = try secret.keys(ofToken: id.text, mechanism)
        scramKeys.withLock { scramKeys in
            if scramKeys.count >= Self.scramKeysMax { scramKeys.removeAll() }
            scramKeys[cacheKey] = keys
        }
        return keys
    }

    /// Returns the ID of the token whose HMAC is `signature`, or nil if there is no such token.
    public func token(
        signed signature: SharedBytes, in image: MetadataImage
    ) throws(CryptographyError) -> Identifier? {
        try signatures.withLock { known throws(CryptographyError) -> Identifier? in
            if let id = known.tokenIDsByHMAC[signature] { return id }
            // The HMAC is invalid or belongs to a new token. Scanning all tokens is expensive, so rebuild the indexes
            // only if the metadata has changed.
            guard known.position != image.position else { return nil }
            var current = HMACIndex(position: image.position)
            for token in image.allDelegationTokens {
                let id = token.tokenID
                var signature = known.hmacsByTokenID[id]
                if signature == nil { signature = try secret.signature(ofToken: id.text) }
                current.hmacsByTokenID[id] = signature
                if let signature { current.tokenIDsByHMAC[signature] = id }
            }
            known = current
            return known.tokenIDsByHMAC[signature]
        }
    }
}

extension BrokerSettings {
    /// The secret that signs delegation tokens. Nil if delegation tokens are disabled.
    var tokenSecret: DelegationTokenSecret? {
        text("delegation.token.secret.key").flatMap { $0.isEmpty ? nil : DelegationTokenSecret($0) }
    }
}

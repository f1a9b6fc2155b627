public import InternalRecords
public import Model

/// Delegation tokens (KIP-48). The controller and the brokers share these checks, so that they always agree.
extension MetadataImage {
    /// Returns the delegation token with the given id, even if it has expired.
    public func delegationToken(_ id: Identifier) -> DelegationTokenRecord? { delegationTokens[id] }

    /// All delegation tokens, sorted by id.
    public var allDelegationTokens: [DelegationTokenRecord] { delegationTokens.values }

    public var delegationTokenCount: Int { delegationTokens.count }
}

extension DelegationTokenRecord {
    /// Returns whether the delegation token has expired. An expired token stays in the image until the controller's
    /// next scan.
    public func isExpired(at now: Timestamp) -> Bool {
        Timestamp(min(expirationTimestamp, maxTimestamp)) < now
    }

    /// Returns whether `principal` (such as `User:ann`) may renew or expire the token. The owner and the renewers may,
    /// but a requester who created the token for another user may not (KIP-373).
    public func mayBeRenewed(by principal: Identifier) -> Bool {
        owner == principal || renewers.contains(principal)
    }

    /// Returns whether `principal` is the token's requester, owner or a renewer, and so may describe it.
    public func isVisible(to principal: Identifier) -> Bool {
        requester == principal || mayBeRenewed(by: principal)
    }
}

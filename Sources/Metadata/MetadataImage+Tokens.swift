public import InternalRecords
public import Model

/// Delegation tokens (KIP-48): what they are worth is asked here, so that controller and brokers agree.
extension MetadataImage {
    /// The token of that id, expired or not.
    public func delegationToken(_ id: Identifier) -> DelegationTokenRecord? { delegationTokens[id] }

    /// All tokens, in the order of their ids.
    public var allDelegationTokens: [DelegationTokenRecord] { delegationTokens.values }

    public var delegationTokenCount: Int { delegationTokens.count }
}

extension DelegationTokenRecord {
    /// Whether the token is good for nothing any more; it is kept until the controller looks for such.
    public func isExpired(at now: Timestamp) -> Bool {
        Timestamp(min(expirationTimestamp, maxTimestamp)) < now
    }

    /// Whether somebody, as `User:ann`, may renew the token and end it: not so who has asked for it for another
    /// (KIP-373).
    public func mayBeRenewed(by principal: Identifier) -> Bool {
        owner == principal || renewers.contains(principal)
    }

    /// Whether the token is somebody's business, who may see it for that.
    public func concerns(_ principal: Identifier) -> Bool {
        requester == principal || mayBeRenewed(by: principal)
    }
}

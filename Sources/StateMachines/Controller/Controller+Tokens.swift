internal import Configuration
public import InternalRecords
internal import Metadata
public import Model

/// A request to create a delegation token (KIP-48, KIP-373). Principals have the form `User:ann`.
public struct NewDelegationToken: Sendable {
    /// The delegation token's id, which the caller generates and signs.
    public let id: Identifier
    /// The principal whose permissions the token carries.
    public let owner: Identifier
    public let requester: Identifier
    /// The principals besides the owner that may renew or expire the token.
    public let renewers: [Identifier]
    /// The maximum lifetime including renewals, or nil for the configured maximum.
    public let lifetime: Duration?

    public init(
        id: Identifier, owner: Identifier, requester: Identifier, renewers: [Identifier] = [],
        lifetime: Duration? = nil
    ) {
        self.id = id
        self.owner = owner
        self.requester = requester
        self.renewers = renewers
        self.lifetime = lifetime
    }
}

/// Delegation tokens, which let a service act for a user for a limited time without the user's credentials (KIP-48,
/// KIP-900).
extension Controller {
    /// The maximum total size in bytes of a delegation token's principal names. The token must fit in one metadata
    /// record.
    static let tokenNamesMax = 32 << 10
    /// The maximum number of delegation tokens per requester. Any authenticated user may create tokens, and every node
    /// keeps all of them in memory.
    static let tokensOfRequesterMax = 10_000

    /// Creates a delegation token, which expires unless it is renewed in time. If the token exists, the request
    /// is a retry, and the result is the existing token.
    public func createToken(
        _ token: NewDelegationToken, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<DelegationTokenRecord> {
        try requireTokens()
        if let existing = image.delegationToken(token.id) {
            guard existing.owner == token.owner, existing.requester == token.requester else {
                throw ControllerError(.invalidRequest, "The token ID belongs to another token")
            }
            // The record is written again, so that the response waits until the token is committed.
            return ControllerResult([.delegationToken(existing)], existing)
        }
        let names = [token.owner, token.requester] + token.renewers
        guard names.reduce(0, { $0 + $1.utf8.count }) <= Self.tokenNamesMax else {
            throw ControllerError(.policyViolation, "The token has too many renewers")
        }
        guard !hasTooManyTokens(token.requester) else {
            throw ControllerError(.policyViolation, "The requester has too many delegation tokens")
        }
        let longest = settings.broker.duration("delegation.token.max.lifetime.ms")
        let end = now + min(token.lifetime ?? longest, longest)
        let record = DelegationTokenRecord(
            owner: token.owner, requester: token.requester, renewers: token.renewers,
            issueTimestamp: now.rawValue, maxTimestamp: end.rawValue,
            expirationTimestamp: min(end, now + tokenPeriod).rawValue, tokenID: token.id)
        return ControllerResult([.delegationToken(record)], record)
    }

    /// Renews a delegation token for `period`, or for `delegation.token.expiry.time.ms` if it is nil. Returns the new
    /// expiry time.
    public func renewToken(
        _ id: Identifier?, by principal: Identifier, for period: Duration?, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<Timestamp> {
        let token = try delegationToken(id)
        // Check first whether the token has expired, and then whether the principal may renew the token. Kafka uses the
        // same order.
        guard !token.isExpired(at: now) else { throw ControllerError(.delegationTokenExpired) }
        try checkRenewer(principal, of: token)
        return extendExpiry(token, for: min(period ?? tokenPeriod, tokenPeriod), at: now)
    }

    /// Sets a delegation token to expire after `period`, or removes it immediately if `period` is nil. A token that has
    /// already expired can only be removed. Returns the expiry time.
    public func expireToken(
        _ id: Identifier?, by principal: Identifier, after period: Duration?, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<Timestamp> {
        let token = try delegationToken(id)
        try checkRenewer(principal, of: token)
        guard let period else { return ControllerResult([Self.removalRecord(of: token)], now) }
        guard !token.isExpired(at: now) else { throw ControllerError(.delegationTokenExpired) }
        return extendExpiry(token, for: period, at: now)
    }

    /// Removes expired delegation tokens.
    mutating func removeExpiredTokens(
        now: Instant, date: Timestamp
    ) -> ControllerResult<TimerTaskOutcome> {
        let expired = image.allDelegationTokens.lazy.filter { $0.isExpired(at: date) }
            .prefix(ControllerSettings.electionsMax)
        let records = expired.map(Self.removalRecord)
        let isMore = records.count == ControllerSettings.electionsMax
        active?.timers.tokens = isMore ? now : now + settings.tokenCheckInterval
        return ControllerResult(
            Array(records), records.isEmpty ? .nothing : .tokensExpired(count: records.count))
    }

    // MARK: Helpers

    private var tokenPeriod: Duration {
        settings.broker.duration("delegation.token.expiry.time.ms")
    }

    private func requireTokens() throws(ControllerError) {
        guard settings.hasTokens else {
            throw ControllerError(
                .delegationTokenAuthDisabled, "delegation.token.secret.key is not set")
        }
        guard image.metadataVersion.hasDelegationTokens else {
            throw ControllerError(
                .unsupportedVersion,
                "The current metadata.version does not support delegation tokens")
        }
    }

    /// Returns the delegation token with the given id. Throws if it is unknown.
    private func delegationToken(_ id: Identifier?) throws(ControllerError) -> DelegationTokenRecord
    {
        try requireTokens()
        guard let id, let token = image.delegationToken(id) else {
            throw ControllerError(.delegationTokenNotFound)
        }
        return token
    }

    private func checkRenewer(_ principal: Identifier, of token: DelegationTokenRecord)
        throws(ControllerError)
    {
        guard token.mayBeRenewed(by: principal) else {
            throw ControllerError(.delegationTokenOwnerMismatch)
        }
    }

    private func extendExpiry(
        _ token: DelegationTokenRecord, for period: Duration, at now: Timestamp
    ) -> ControllerResult<Timestamp> {
        var record = token
        let end = min(now + period, Timestamp(token.maxTimestamp))
        record.expirationTimestamp = end.rawValue
        return ControllerResult([.delegationToken(record)], end)
    }

    private func hasTooManyTokens(_ requester: Identifier) -> Bool {
        guard image.delegationTokenCount >= Self.tokensOfRequesterMax else { return false }
        let own = image.allDelegationTokens.count { $0.requester == requester }
        return own >= Self.tokensOfRequesterMax
    }

    private static func removalRecord(of token: DelegationTokenRecord) -> MetadataRecord {
        .removeDelegationToken(RemoveDelegationTokenRecord(tokenID: token.tokenID))
    }
}

extension ControllerSettings {
    /// Whether the secret key for signing delegation tokens is configured.
    var hasTokens: Bool { broker.text("delegation.token.secret.key")?.isEmpty == false }

    /// The interval between scans for expired delegation tokens.
    var tokenCheckInterval: Duration {
        broker.duration("delegation.token.expiry.check.interval.ms")
    }
}

internal import Configuration
public import InternalRecords
internal import Metadata
public import Model

/// A delegation token that somebody asks for (KIP-48, KIP-373). Who is named, is as `User:ann`.
public struct NewToken: Sendable {
    /// Made up by the caller, who signs it.
    public let id: Identifier
    /// Whose rights go with the token.
    public let owner: Identifier
    public let requester: Identifier
    /// Who may renew the token and end it beside its owner.
    public let renewers: [Identifier]
    /// How long the token may be renewed; nil for as long as any.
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

/// Delegation tokens: services get them to act for a user for a time, without his password (KIP-48, KIP-900).
extension Controller {
    /// Bytes of the names in one token, which is one record.
    static let tokenNamesMax = 32 << 10
    /// Tokens that one user may have asked for: whoever logs in may ask for his own, and each is in memory everywhere.
    static let tokensOfRequesterMax = 10_000

    /// Issues a token that is good until it is not renewed in time.
    public func createToken(
        _ token: NewToken, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<DelegationTokenRecord> {
        try requireTokens()
        let names = [token.owner, token.requester] + token.renewers
        guard names.reduce(0, { $0 + $1.utf8.count }) <= Self.tokenNamesMax else {
            throw ControllerError(.policyViolation, "Too many renewers for one token")
        }
        guard !hasTooManyTokens(token.requester) else {
            throw ControllerError(.policyViolation, "Too many tokens of one requester")
        }
        let longest = settings.broker.duration("delegation.token.max.lifetime.ms")
        let end = now + min(token.lifetime ?? longest, longest)
        var record = DelegationTokenRecord()
        record.tokenID = token.id
        record.owner = token.owner
        record.requester = token.requester
        record.renewers = token.renewers
        record.issueTimestamp = now.rawValue
        record.maxTimestamp = end.rawValue
        record.expirationTimestamp = min(end, now + tokenPeriod).rawValue
        return ControllerResult([.delegationToken(record)], record)
    }

    /// Has a token live on for a while, nil for as long as it may without renewal. Answers with its new end.
    public func renewToken(
        _ id: Identifier?, by principal: Identifier, for period: Duration?, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<Timestamp> {
        let token = try ownToken(id, of: principal, at: now)
        return prolonged(token, for: min(period ?? tokenPeriod, tokenPeriod), at: now)
    }

    /// Sets the end of a token, nil for now. Answers with it.
    public func expireToken(
        _ id: Identifier?, by principal: Identifier, after period: Duration?, at now: Timestamp
    ) throws(ControllerError) -> ControllerResult<Timestamp> {
        let token = try ownToken(id, of: principal, at: now)
        if let period { return prolonged(token, for: period, at: now) }
        return ControllerResult([Self.removal(of: token)], now)
    }

    /// Removes tokens that were not renewed.
    mutating func removeExpiredTokens(
        now: Instant, date: Timestamp
    ) -> ControllerResult<Occasion> {
        let expired = image.allDelegationTokens.lazy.filter { $0.isExpired(at: date) }
            .prefix(ControllerSettings.electionsMax)
        let records = expired.map(Self.removal)
        let isMore = records.count == ControllerSettings.electionsMax
        active?.timers.tokens = isMore ? now : now + settings.tokenCheckInterval
        return ControllerResult(
            Array(records), records.isEmpty ? .nothing : .tokensExpired(count: records.count))
    }

    // MARK: Pieces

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

    /// The token of that id, if it is good and somebody may change it.
    private func ownToken(
        _ id: Identifier?, of principal: Identifier, at now: Timestamp
    ) throws(ControllerError) -> DelegationTokenRecord {
        try requireTokens()
        guard let id, let token = image.delegationToken(id) else {
            throw ControllerError(.delegationTokenNotFound)
        }
        guard !token.isExpired(at: now) else { throw ControllerError(.delegationTokenExpired) }
        guard token.mayBeRenewed(by: principal) else {
            throw ControllerError(.delegationTokenOwnerMismatch)
        }
        return token
    }

    private func prolonged(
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

    private static func removal(of token: DelegationTokenRecord) -> MetadataRecord {
        var record = RemoveDelegationTokenRecord()
        record.tokenID = token.tokenID
        return .removeDelegationToken(record)
    }
}

extension ControllerSettings {
    /// Whether there is a secret that tokens are signed with.
    var hasTokens: Bool { broker.text("delegation.token.secret.key")?.isEmpty == false }

    /// How often tokens are looked for that have expired.
    var tokenCheckInterval: Duration {
        broker.duration("delegation.token.expiry.check.interval.ms")
    }
}

public import Bytes
public import Model
internal import WireMessages

/// A delegation token: a service that has it acts for the owner, without his password (KIP-48). Who is named, is as
/// `User:ann`.
public struct DelegationToken: Hashable, Sendable {
    /// The user's name to log in with by SCRAM, with `tokenauth=true`.
    public let id: Identifier
    /// In base64, the password.
    public let hmac: SharedBytes
    public let owner: Identifier
    /// Who has asked for it; empty if the server is too old to say.
    public let requester: Identifier
    /// Who may renew it beside its owner.
    public let renewers: [Identifier]
    public let issued: Timestamp
    /// When it ends unless it is renewed.
    public let expiry: Timestamp
    /// When it ends in any case.
    public let end: Timestamp
}

/// Delegation tokens (KIP-48, KIP-373). Brokers answer only those who have logged in, and not by a token.
extension Admin {
    /// Issues a token for `owner`, nil for oneself. It is not tried again after a broken connection, or there might
    /// be two.
    public func createDelegationToken(
        for owner: Identifier? = nil, renewers: [Identifier] = [], lifetime: Duration? = nil
    ) async throws(ClientError) -> DelegationToken {
        var request = CreateDelegationTokenRequest()
        let named = owner.map(Self.parts)
        request.ownerPrincipalType = named?.type
        request.ownerPrincipalName = named?.name
        request.renewers = renewers.map(Self.parts).map {
            .init(principalType: $0.type, principalName: $0.name)
        }
        request.maxLifetimeMs = lifetime?.inMilliseconds ?? -1
        // Older servers issue tokens for oneself only, and do not know the question.
        let versions: ClosedRange<Int16> = owner == nil ? 1...3 : 3...3
        let answer = try await ask(request, versions: versions).message
        try answer.errorCode.check()
        return DelegationToken(
            id: answer.tokenID, hmac: answer.hmac,
            owner: "\(answer.principalType):\(answer.principalName)",
            requester: Self.text(
                answer.tokenRequesterPrincipalType, answer.tokenRequesterPrincipalName),
            renewers: renewers, issued: Timestamp(answer.issueTimestampMs),
            expiry: Timestamp(answer.expiryTimestampMs), end: Timestamp(answer.maxTimestampMs))
    }

    /// Has a token live on for a while, nil for as long as the server lets it. Answers with its new end.
    public func renewDelegationToken(
        _ hmac: SharedBytes, for period: Duration? = nil
    ) async throws(ClientError) -> Timestamp {
        let request = RenewDelegationTokenRequest(
            hmac: hmac, renewPeriodMs: period?.inMilliseconds ?? -1)
        return try await retrying("renewing a delegation token") { left throws(ClientError) in
            let answer = try await ask(request, within: left).message
            try answer.errorCode.check()
            return Timestamp(answer.expiryTimestampMs)
        }
    }

    /// Has a token end after a while, nil for at once. Answers with its end.
    public func expireDelegationToken(
        _ hmac: SharedBytes, after period: Duration? = nil
    ) async throws(ClientError) -> Timestamp {
        let request = ExpireDelegationTokenRequest(
            hmac: hmac, expiryTimePeriodMs: period?.inMilliseconds ?? -1)
        return try await retrying("ending a delegation token") { left throws(ClientError) in
            let answer = try await ask(request, within: left).message
            try answer.errorCode.check()
            return Timestamp(answer.expiryTimestampMs)
        }
    }

    /// The tokens that the client may see: all, or those of some owners and renewers.
    public func describeDelegationTokens(
        of owners: [Identifier]? = nil
    ) async throws(ClientError) -> [DelegationToken] {
        let request = DescribeDelegationTokenRequest(
            owners: owners?.map(Self.parts).map {
                .init(principalType: $0.type, principalName: $0.name)
            })
        return try await retrying("listing delegation tokens") {
            left throws(ClientError) -> [DelegationToken] in
            let answer = try await ask(request, within: left).message
            try answer.errorCode.check()
            return answer.tokens.map { token in
                DelegationToken(
                    id: token.tokenID, hmac: token.hmac,
                    owner: "\(token.principalType):\(token.principalName)",
                    requester: Self.text(
                        token.tokenRequesterPrincipalType, token.tokenRequesterPrincipalName),
                    renewers: token.renewers.map { "\($0.principalType):\($0.principalName)" },
                    issued: Timestamp(token.issueTimestamp),
                    expiry: Timestamp(token.expiryTimestamp), end: Timestamp(token.maxTimestamp))
            }
        }
    }

    /// `User:ann` in its parts.
    private static func parts(_ principal: Identifier) -> (type: Identifier, name: Identifier) {
        (principal.principalType, principal.principalName)
    }

    private static func text(_ type: Identifier, _ name: Identifier) -> Identifier {
        type.isEmpty ? "" : "\(type):\(name)"
    }
}

public import Bytes
public import ClientCore
public import Model
internal import WireMessages

/// A delegation token, which lets a service act as the token's owner without the owner's password (KIP-48). Principals
/// have the form `User:ann`.
public struct DelegationToken: Hashable, Sendable {
    /// The token ID. It is the user name for SCRAM authentication with `tokenauth=true`.
    public let id: Identifier
    /// The token's HMAC. Its base64 encoding is the SCRAM password.
    public let hmac: SharedBytes
    public let owner: Identifier
    /// The principal that requested the token, or empty if the server is too old to report it.
    public let requester: Identifier
    /// The principals, besides the owner, that may renew the token.
    public let renewers: [Identifier]
    public let issued: Timestamp
    /// The time at which the token expires unless it is renewed.
    public let expiry: Timestamp
    /// The time beyond which the token cannot be renewed.
    public let maxTimestamp: Timestamp
}

/// Delegation token operations (KIP-48, KIP-373). Brokers accept them only from clients that authenticated by a means
/// other than a token.
extension Admin {
    /// Creates a token for `owner`, or for the caller if nil. The request is not retried once it has been sent,
    /// because a retry could create a second token. If this method throws `disconnected` or `timedOut`, the token may
    /// exist.
    public func createDelegationToken(
        for owner: Identifier? = nil, renewers: [Identifier] = [], lifetime: Duration? = nil
    ) async throws(ClientError) -> DelegationToken {
        var request = CreateDelegationTokenRequest()
        let named = owner.map(Self.splitPrincipal)
        request.ownerPrincipalType = named?.type
        request.ownerPrincipalName = named?.name
        request.renewers = renewers.map(Self.splitPrincipal).map {
            .init(principalType: $0.type, principalName: $0.name)
        }
        request.maxLifetimeMs = lifetime?.inMilliseconds ?? -1
        // Before version 3, a caller can create tokens only for itself.
        let versions: ClosedRange<Int16> = owner == nil ? 1...3 : 3...3
        let response = try await send(request, versions: versions).message
        try response.errorCode.check()
        return DelegationToken(
            id: response.tokenID, hmac: response.hmac,
            owner: "\(response.principalType):\(response.principalName)",
            requester: Self.text(
                response.tokenRequesterPrincipalType, response.tokenRequesterPrincipalName),
            renewers: renewers, issued: Timestamp(response.issueTimestampMs),
            expiry: Timestamp(response.expiryTimestampMs),
            maxTimestamp: Timestamp(response.maxTimestampMs))
    }

    /// Renews a token for `period`, or for the longest period the server allows if nil. Returns the new expiry time.
    public func renewDelegationToken(
        _ hmac: SharedBytes, for period: Duration? = nil
    ) async throws(ClientError) -> Timestamp {
        let request = RenewDelegationTokenRequest(
            hmac: hmac, renewPeriodMs: period?.inMilliseconds ?? -1)
        return try await retrying("renewing a delegation token") { remaining throws(ClientError) in
            let response = try await send(request, within: remaining).message
            try response.errorCode.check()
            return Timestamp(response.expiryTimestampMs)
        }
    }

    /// Expires a token after `period`, or immediately if nil. Returns the expiry time.
    public func expireDelegationToken(
        _ hmac: SharedBytes, after period: Duration? = nil
    ) async throws(ClientError) -> Timestamp {
        let request = ExpireDelegationTokenRequest(
            hmac: hmac, expiryTimePeriodMs: period?.inMilliseconds ?? -1)
        return try await retrying("expiring a delegation token") { remaining throws(ClientError) in
            let response = try await send(request, within: remaining).message
            try response.errorCode.check()
            return Timestamp(response.expiryTimestampMs)
        }
    }

    /// Returns the tokens that the client may describe. If `owners` is given, returns only the tokens that those
    /// principals own or may renew.
    public func describeDelegationTokens(
        of owners: [Identifier]? = nil
    ) async throws(ClientError) -> [DelegationToken] {
        let request = DescribeDelegationTokenRequest(
            owners: owners?.map(Self.splitPrincipal).map {
                .init(principalType: $0.type, principalName: $0.name)
            })
        return try await retrying("listing delegation tokens") {
            remaining throws(ClientError) -> [DelegationToken] in
            let response = try await send(request, within: remaining).message
            try response.errorCode.check()
            return response.tokens.map { token in
                DelegationToken(
                    id: token.tokenID, hmac: token.hmac,
                    owner: "\(token.principalType):\(token.principalName)",
                    requester: Self.text(
                        token.tokenRequesterPrincipalType, token.tokenRequesterPrincipalName),
                    renewers: token.renewers.map { "\($0.principalType):\($0.principalName)" },
                    issued: Timestamp(token.issueTimestamp),
                    expiry: Timestamp(token.expiryTimestamp),
                    maxTimestamp: Timestamp(token.maxTimestamp))
            }
        }
    }

    /// Splits a principal such as `User:ann` into its type and name.
    private static func splitPrincipal(_ principal: Identifier) -> (
        type: Identifier, name: Identifier
    ) {
        (principal.principalType, principal.principalName)
    }

    private static func text(_ type: Identifier, _ name: Identifier) -> Identifier {
        type.isEmpty ? "" : "\(type):\(name)"
    }
}

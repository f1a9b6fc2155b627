internal import Bytes
internal import Cryptography
internal import InternalRecords
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeDelegationToken (v1 to v3, KIP-48). It returns the tokens that the client owns, requested or
/// may renew, and those that ACLs let it describe. The response includes the HMACs, so a client can authenticate with
/// any token that it can describe.
///
/// - v3: returns the requester of each token (KIP-373).
enum DescribeDelegationTokenHandler {
    typealias Request = DescribeDelegationTokenRequest
    typealias Response = DescribeDelegationTokenResponse

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: Request = try scope.request()
        let context = scope.context
        guard context.mayHandleTokens else {
            context.respond(errorResponse(.delegationTokenRequestNotAllowed))
            return
        }
        guard let keys = scope.shard.context.node.tokenKeys else {
            context.respond(errorResponse(.delegationTokenAuthDisabled))
            return
        }
        let access = scope.access
        let owners = request.owners?.map { Identifier("\($0.principalType):\($0.principalName)") }
        scope.respondFromImage { image -> Response in
            let visibleTokens = image.allDelegationTokens.filter { token in
                guard owners?.contains(where: token.isVisible) != false else { return false }
                return token.isVisible(to: context.principal) || access?.canDescribe(token) != false
            }
            do throws(CryptographyError) {
                var response = Response()
                for token in visibleTokens {
                    let signature = try keys.signature(ofToken: token.tokenID)
                    response.tokens.append(.init(token, signature, version: context.version))
                }
                return response
            } catch {
                return errorResponse(.unknownServerError)
            }
        }
    }

    private static func errorResponse(_ error: ErrorCode) -> Response {
        Response(errorCode: error)
    }
}

extension RequestAuthorizer {
    /// Whether ACLs allow the client to describe another user's token.
    fileprivate func canDescribe(_ token: DelegationTokenRecord) -> Bool {
        isAllowed(.describe, .delegationToken, token.tokenID)
            || isAllowed(.describeTokens, .user, token.owner)
    }
}

extension DescribeDelegationTokenResponse.DescribedDelegationToken {
    fileprivate init(
        _ token: DelegationTokenRecord, _ signature: SharedBytes, version: Int16
    ) {
        let owner = Principal(token.owner)
        self.init(
            principalType: owner.type, principalName: owner.name,
            issueTimestamp: token.issueTimestamp, expiryTimestamp: token.expirationTimestamp,
            maxTimestamp: token.maxTimestamp, tokenID: token.tokenID, hmac: signature)
        if version >= 3 {
            let requester = Principal(token.requester)
            tokenRequesterPrincipalType = requester.type
            tokenRequesterPrincipalName = requester.name
        }
        renewers = token.renewers.map {
            let renewer = Principal($0)
            return .init(principalType: renewer.type, principalName: renewer.name)
        }
    }
}

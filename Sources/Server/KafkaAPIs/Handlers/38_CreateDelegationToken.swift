internal import Bytes
internal import Controller
internal import Cryptography
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for CreateDelegationToken (v1 to v3, KIP-48). It runs on the active controller.
///
/// - v3: can create a token for another user (KIP-373).
enum CreateDelegationTokenHandler {
    typealias Request = CreateDelegationTokenRequest
    typealias Response = CreateDelegationTokenResponse

    /// Validates the request and returns an error response, or nil if it is valid. As with all forwarded requests, a
    /// broker leaves the ACL checks to the controller.
    @Sendable static func validate(of request: Request, _ scope: RequestScope) -> Response? {
        let principals = TokenPrincipals(request, scope.context)
        guard scope.context.mayHandleTokens else {
            return principals.errorResponse(.delegationTokenRequestNotAllowed)
        }
        guard scope.context.listener.kind == .controller else { return nil }
        if principals.owner.text != principals.requester.text, let access = scope.access,
            !access.authorize(.createTokens, .user, principals.owner.text)
        {
            return principals.errorResponse(.delegationTokenAuthorizationFailed)
        }
        let types = [principals.owner.type] + request.renewers.map(\.principalType)
        return types.allSatisfy { $0 == "User" }
            ? nil : principals.errorResponse(.invalidPrincipalType)
    }

    @Sendable static func handler(for scope: RequestScope) -> ControllerAPIs.Handler<Request> {
        let context = scope.context
        let node = scope.shard.context.node
        return { request, _, driver, completion in
            let principals = TokenPrincipals(request, context)
            // All attempts of a forwarded request name the same token, so that a retry creates no second token.
            let id = context.forwardingID?.uuid ?? UUID.random { node.world.entropy.next() }
            let token = NewDelegationToken(
                id: Identifier(id.description),
                owner: principals.owner.text,
                requester: principals.requester.text,
                renewers: request.renewers.map { "\($0.principalType):\($0.principalName)" },
                lifetime: request.maxLifetimeMs > 0 ? .milliseconds(request.maxLifetimeMs) : nil)
            let signature: SharedBytes
            do throws(CryptographyError) {
                signature = try node.tokenKeys?.signature(ofToken: token.id) ?? .empty
            } catch {
                return completion(principals.errorResponse(.unknownServerError))
            }
            driver.execute { controller, _ throws(ControllerError) in
                try controller.createToken(token, at: driver.loop.wallTime)
            } completion: { outcome in
                switch outcome {
                case .success(let record): completion(principals.successResponse(record, signature))
                case .failure(let error): completion(principals.errorResponse(error.code))
                }
            }
        }
    }

    /// The owner and the requester of a delegation token, which every CreateDelegationToken response includes.
    private struct TokenPrincipals {
        let owner: Principal
        let requester: Principal
        let version: Int16

        init(_ request: Request, _ context: RequestContext) {
            requester = Principal(context.principal)
            version = context.version
            let name = request.ownerPrincipalName ?? ""
            owner =
                name.isEmpty
                ? requester : Principal(type: request.ownerPrincipalType ?? "", name: name)
        }

        func errorResponse(_ error: ErrorCode) -> Response {
            let noTime = Timestamp.none.rawValue
            var response = Response(
                errorCode: error, principalType: owner.type, principalName: owner.name,
                issueTimestampMs: noTime, expiryTimestampMs: noTime, maxTimestampMs: noTime)
            if version >= 3 {
                response.tokenRequesterPrincipalType = requester.type
                response.tokenRequesterPrincipalName = requester.name
            }
            return response
        }

        func successResponse(_ token: DelegationTokenRecord, _ signature: SharedBytes) -> Response {
            var response = errorResponse(.none)
            response.issueTimestampMs = token.issueTimestamp
            response.expiryTimestampMs = token.expirationTimestamp
            response.maxTimestampMs = token.maxTimestamp
            response.tokenID = token.tokenID
            response.hmac = signature
            return response
        }
    }
}

extension RequestContext {
    /// Whether the client may use the delegation token APIs (KIP-48). Anonymous clients may not. Neither may clients
    /// that authenticated with a token, because they could extend their access indefinitely.
    var mayHandleTokens: Bool { principal != AclBinding.anonymous && !isTokenAuthenticated }
}

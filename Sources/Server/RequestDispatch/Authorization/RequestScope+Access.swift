internal import RequestPipeline
package import ServerCore
internal import Wire

extension RequestScope {
    /// The authorization checks for this request's client. Nil if no authorizer is configured.
    package var access: RequestAuthorizer? {
        shard.context.authorizer.map {
            RequestAuthorizer(
                authorizer: $0, principal: context.principal,
                host: PeerAddress.aclHost(of: context.peer), apiKey: context.header.apiKey,
                denials: shard.context.node.denials)
        }
    }
}

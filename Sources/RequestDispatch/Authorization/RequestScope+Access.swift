internal import RequestPipeline
package import ServerCore

extension RequestScope {
    /// The authorization checks for this request's client. Nil if no authorizer is configured.
    package var access: Access? {
        shard.context.authorizer.map {
            Access(
                authorizer: $0, principal: exchange.principal,
                host: PeerAddress.ruleHost(of: exchange.peer), log: shard.context.node.log)
        }
    }
}

internal import ClientRuntime
internal import ClientSetup
internal import MirrorRuntime
internal import Mirroring
internal import Settings
internal import TextFormats

extension ClusterMirrorBackend {
    /// The production backend for cluster mirrors, which configures the client for each mirror's source cluster from
    /// the mirror's client, TLS and SASL properties. The backend creates no client until a mirror exists.
    static var linux: ClusterMirrorBackend {
        ClusterMirrorBackend(configure: { client, properties in
            // Reject `file:` URLs. The user who creates a mirror chooses the source cluster, and could otherwise make
            // the broker send the content of any local file to that cluster as an OAuth token.
            let tokenURL = "sasl.oauthbearer.token.endpoint.url"
            guard properties[tokenURL]?.lowercased().hasPrefix("file:") != true else {
                throw ConfigError(
                    tokenURL, "A mirror cannot read its token from a file of the broker.")
            }
            let readElsewhere = [
                "bootstrap.servers", "security.protocol", "ssl.", "sasl.", "mirror.",
            ]
            let known = ClientConfiguration.settings.map(\.entry.name)
            var warnings = try client.update(from: properties)
                .filter { !readElsewhere.contains(where: $0.hasPrefix) }
                .map { Setting.unknownNameWarning($0, among: known) }
            try client.updateSecurity(from: properties) { warnings.append($0) }
            return warnings
        })
    }
}

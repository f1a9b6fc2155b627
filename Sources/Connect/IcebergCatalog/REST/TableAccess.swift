internal import TextFormats

/// The storage properties that a REST catalog returns with a table, which may include vended credentials.
struct TableAccess {
    /// The time after which credentials without a stated expiry are renewed.
    private static let defaultRenewalDelay = Duration.seconds(300)
    /// The lower limit of the delay, which protects the catalog if the worker's clock is ahead.
    private static let renewalDelayMin = Duration.seconds(1)

    private let config: [String: String]
    private let credentials: [(prefix: String, config: [String: String])]
    /// The time in milliseconds since the epoch at which the properties were received.
    private let receivedMillis: Int64

    init(loadResult: JSONValue, nowMillis: Int64) {
        config = loadResult.properties("config")
        credentials = (loadResult["storage-credentials"]?.array ?? []).map {
            ($0["prefix"]?.string ?? "", $0.properties("config"))
        }
        receivedMillis = nowMillis
    }

    /// The time from the response until the credentials are renewed, or nil if the catalog has vended none.
    var renewalDelay: Duration? {
        let vended = ([config] + credentials.map(\.config)).filter { $0["s3.access-key-id"] != nil }
        return vended.map { config -> Duration in
            guard let expiry = config["s3.session-token-expires-at-ms"].flatMap({ Int64($0) })
            else { return Self.defaultRenewalDelay }
            let lifetime = Duration.milliseconds(expiry) - .milliseconds(receivedMillis)
            return max(lifetime / 2, Self.renewalDelayMin)
        }.min()
    }

    /// Returns the properties for a location. The credentials with the longest matching prefix take precedence.
    func properties(for location: String, over base: CatalogProperties) -> CatalogProperties {
        let match = credentials.filter { location.utf8.starts(with: $0.prefix.utf8) }
            .max { $0.prefix.utf8.count < $1.prefix.utf8.count }
        return base.overridden(by: config).overridden(by: match?.config ?? [:])
    }
}

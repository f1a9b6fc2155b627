public import Model

/// The contents of the owner object, which names the only cluster that may upload and delete objects with a key prefix
/// (decision 0370).
///
/// The first line is the cluster ID. Each further line has the form `name=value`.
public struct BucketOwner: Hashable, Sendable {
    /// The reason why a broker does not belong to the owner.
    public enum Denial: Hashable, Sendable {
        case otherCluster
        /// The cluster ID matches, but the owner has no broker at this broker's address.
        case otherAddresses
        /// The broker's cluster metadata lacks the owner's token.
        case outdatedMetadata
    }

    /// The first renewal after the start of a broker. That broker may belong to a copy of the cluster, because a copy
    /// with the same addresses looks like the original cluster after a restart (decision 0411).
    private struct StartRenewal: Hashable, Sendable {
        /// The token before the renewal, or an empty string if the owner had no token yet.
        let replacedToken: String
        let token: String
    }

    /// The cluster-wide config that lists the tokens which the cluster has issued, with the newest token last.
    public static let tokensConfigName = "remote.log.storage.owner.tokens"
    /// The broker setting that forbids all changes of the bucket.
    public static let readOnlyConfigName = "remote.log.storage.read.only"
    /// The maximum size of the owner object in bytes.
    public static let sizeMax = 128 << 10
    private static let renewalInterval = Duration.minutes(5)
    /// The minimum number of tokens that the config keeps, so that a late write of the object fences no broker.
    private static let tokensMin = 16
    private static let startRenewalsMax = 64

    public let clusterID: String
    /// The token, or nil before the first renewal.
    public var token: String?
    /// The inter-broker addresses of the owner's brokers. An empty list accepts every address.
    public var addresses: [String] = []
    /// The offset of the cluster metadata when the token was issued.
    public var metadataOffset = Offset.none
    /// The time at which the token was issued.
    public var renewalTime = Timestamp(0)
    /// True if another cluster may be the original, and the owner may be a copy of that cluster. The owner then deletes
    /// no segments until an operator has chosen the owner.
    public var isDisputed = false
    /// The latest renewals after the start of a broker, oldest first.
    private var startRenewals: [StartRenewal] = []

    public init(clusterID: String) { self.clusterID = clusterID }

    /// Parses the owner object, and ignores unknown lines.
    public init(parsing text: String) {
        let lines = text.split(whereSeparator: \.isWhitespace)
        clusterID = String(lines.first ?? "")
        for line in lines.dropFirst() {
            let name = line.prefix { $0 != "=" }
            let value = String(line.dropFirst(name.count + 1))
            switch name {
            case "token": token = value
            case "address": addresses.append(value)
            case "offset": metadataOffset = Offset(Int64(value) ?? -1)
            case "time": renewalTime = Timestamp(Int64(value) ?? 0)
            case "disputed": isDisputed = true
            case "start":
                let replaced = String(value.prefix { $0 != ":" })
                startRenewals.append(
                    StartRenewal(
                        replacedToken: replaced, token: String(value.dropFirst(replaced.count + 1)))
                )
            default: continue
            }
        }
    }

    public var text: String {
        var lines = [clusterID] + addresses.map { "address=\($0)" }
        if let token { lines.append("token=\(token)") }
        lines += ["offset=\(metadataOffset.rawValue)", "time=\(renewalTime.rawValue)"]
        lines += startRenewals.map { "start=\($0.replacedToken):\($0.token)" }
        if isDisputed { lines.append("disputed=true") }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Returns nil if a broker with these properties belongs to the owner.
    ///
    /// - Parameters:
    ///   - address: The broker's inter-broker address, or nil to omit the comparison of addresses.
    ///   - tokens: The value of the config `tokensConfigName` in the broker's cluster metadata.
    public func denial(clusterID: String, address: String?, tokens: [String]) -> Denial? {
        guard clusterID == self.clusterID else { return .otherCluster }
        if let address, !addresses.isEmpty, !addresses.contains(address) { return .otherAddresses }
        if let token, !tokens.contains(token) { return .outdatedMetadata }
        return nil
    }

    /// Returns true if the owner should issue a new token, which fences all existing copies of its metadata.
    ///
    /// - Parameter changeOffset: The metadata offset of the latest change that an outdated copy must not undo.
    public func needsRenewal(changeOffset: Offset, now: Timestamp) -> Bool {
        let age = now - renewalTime
        // A time in the future means that a clock is wrong, and must not suspend the renewals.
        return token == nil || metadataOffset < changeOffset || age >= Self.renewalInterval
            || age <= .zero - Self.renewalInterval
    }

    /// Returns true if the token was issued after a broker had started at the metadata offset `startOffset`.
    public func isRenewed(since startOffset: Offset) -> Bool {
        token != nil && metadataOffset >= startOffset
    }

    /// Replaces the token.
    ///
    /// - Parameters:
    ///   - offset: The offset of the cluster metadata when the new token was issued.
    ///   - startOffset: The metadata offset at which the renewing broker has started.
    public mutating func renew(
        token new: String, issuedAt offset: Offset, startOffset: Offset, now: Timestamp
    ) {
        if !isRenewed(since: startOffset) {
            let renewal = StartRenewal(replacedToken: token ?? "", token: new)
            startRenewals = Array((startRenewals + [renewal]).suffix(Self.startRenewalsMax))
        }
        (token, metadataOffset, renewalTime) = (new, offset, now)
    }

    /// Returns true if the owner may be a copy of the fenced cluster that has these tokens. That is the case if the
    /// owner has started with a token of the fenced cluster, and the two clusters have had different tokens since then.
    public func mayBeCopy(ofClusterWith tokens: [String]) -> Bool {
        startRenewals.contains { renewal in
            // A list with fewer than `tokensMin` tokens still has the first token that its cluster has issued.
            let sharesStart =
                renewal.replacedToken.isEmpty
                ? tokens.count < Self.tokensMin : tokens.contains(renewal.replacedToken)
            return sharesStart && !tokens.contains(renewal.token)
        }
    }

    /// Returns the oldest of `tokens` if the list has grown too long. The result never contains the owner's token.
    public func obsoleteTokens(among tokens: [String]) -> [String] {
        guard tokens.count >= 2 * Self.tokensMin else { return [] }
        return tokens.dropLast(Self.tokensMin).filter { $0 != token }
    }
}

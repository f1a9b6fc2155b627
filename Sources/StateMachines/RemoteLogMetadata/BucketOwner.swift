public import Model

/// The contents of the owner object, which names the only cluster that may upload and delete objects with a key prefix
/// (docs/design/tiered-storage.md).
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

    /// The properties of a broker process that differ in a process that runs on a copy of the broker's disks
    /// (docs/design/tiered-storage.md).
    public struct BrokerIdentity: Hashable, Sendable {
        /// The incarnation ID with which the process has registered.
        public let incarnation: String
        /// A text without white space that identifies the broker's directory until the machine is rebooted.
        public let location: String

        public init(incarnation: String, location: String) {
            (self.incarnation, self.location) = (incarnation, location)
        }
    }

    /// The cluster-wide config that lists the tokens which the cluster has issued, with the newest token last.
    public static let tokensConfigName = "remote.log.storage.owner.tokens"
    /// The broker setting that forbids all changes of the bucket.
    public static let readOnlyConfigName = "remote.log.storage.read.only"
    /// The broker setting that lets a cluster take the prefix over automatically if the owner does not reject its
    /// claim.
    public static let automaticTakeOverConfigName = "remote.log.storage.auto.take.over.enable"
    /// The maximum size of the owner object in bytes.
    public static let sizeMax = 256 << 10
    private static let renewalInterval = Duration.minutes(5)
    /// The minimum number of tokens that the config keeps, so that a delayed write of an older owner object does not
    /// fence any broker.
    private static let tokensMin = 16

    public let clusterID: String
    /// The token, or nil before the first renewal.
    public var token: String?
    /// The inter-broker addresses of the owner's brokers. An empty list accepts every address.
    public var addresses: [String] = []
    /// The offset of the cluster metadata when the token was issued.
    public var metadataOffset = Offset.none
    /// The time at which the token was issued.
    public var renewalTime = Timestamp(0)
    /// The random ID of a pending `OwnershipClaim`, or nil. A confirmed broker rejects a claim by removing the ID.
    public var claim: String?
    /// The incarnation IDs of the registered brokers, as a confirmed broker has last seen them.
    private var incarnations: [String] = []
    /// The location at which each broker was last confirmed.
    private var locations: [BrokerID: String] = [:]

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
            case "claim": claim = value
            case "incarnation": incarnations.append(value)
            case "location":
                let broker = value.prefix { $0 != ":" }
                locations[BrokerID(Int32(broker) ?? -1)] = String(value.dropFirst(broker.count + 1))
            default: continue
            }
        }
    }

    public var text: String {
        var lines = [clusterID] + addresses.map { "address=\($0)" }
        if let token { lines.append("token=\(token)") }
        lines += ["offset=\(metadataOffset.rawValue)", "time=\(renewalTime.rawValue)"]
        if let claim { lines.append("claim=\(claim)") }
        lines += incarnations.map { "incarnation=\($0)" }
        lines += locations.sorted { $0.key < $1.key }.map { "location=\($0.rawValue):\($1)" }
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

    /// Returns true if a broker that belongs to the owner cannot be part of a copy of the cluster. That is the case if
    /// the broker runs at the location of a confirmed broker, or if a confirmed broker has seen its registration. After
    /// a take-over, the object has no locations, and every broker that has the new token is confirmed.
    public func confirms(_ broker: BrokerIdentity) -> Bool {
        locations.isEmpty || lists(broker)
    }

    /// Returns true if the object names the broker's location or incarnation. Such a broker may change its address.
    public func lists(_ broker: BrokerIdentity) -> Bool {
        locations.values.contains(broker.location) || incarnations.contains(broker.incarnation)
    }

    /// Returns the object with which a cluster takes the prefix over after its claim has succeeded. The object names no
    /// broker of the former owner.
    public func takenOver(byBrokersAt addresses: [String]) -> BucketOwner {
        var next = self
        (next.addresses, next.claim, next.incarnations, next.locations) = (addresses, nil, [], [:])
        return next
    }

    /// Records the location of a confirmed broker, confirms the other brokers of its cluster, and rejects any claim.
    ///
    /// - Parameter registered: The incarnation ID of each registered broker.
    public mutating func confirm(
        _ registered: [BrokerID: String], by broker: BrokerID, at location: String
    ) {
        claim = nil
        incarnations = registered.values.sorted()
        locations = locations.filter { registered[$0.key] != nil }
        locations[broker] = location
    }

    /// Returns the oldest of `tokens` if the list has grown too long. The result never contains the owner's token.
    public func obsoleteTokens(among tokens: [String]) -> [String] {
        guard tokens.count >= 2 * Self.tokensMin else { return [] }
        return tokens.dropLast(Self.tokensMin).filter { $0 != token }
    }
}

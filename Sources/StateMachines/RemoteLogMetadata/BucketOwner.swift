public import Model

/// The contents of the *owner object* in the tiered storage bucket. That object names the only cluster that may upload
/// and delete objects under a key prefix (docs/design/tiered-storage.md). It keeps a cluster that runs on copied disks
/// from deleting the original cluster's segments.
///
/// The first line is the cluster ID. Each further line has the form `name=value`.
public struct BucketOwner: Hashable, Sendable {
    /// The reason why a broker may not upload or delete objects under the bucket's key prefix. Only the brokers of the
    /// cluster that owns the prefix may do so.
    public enum Denial: Hashable, Sendable {
        case otherCluster
        /// The broker has the same cluster ID as the cluster that owns the key prefix, but the bucket does not list the
        /// broker's address among the addresses of that cluster's brokers.
        case otherAddresses
        /// The broker's cluster metadata lacks the ownership token that is stored in the bucket. The broker therefore
        /// runs on an outdated copy of the owning cluster's metadata.
        case outdatedMetadata
    }

    /// The values that identify a broker process. They distinguish the original broker from a second process that was
    /// started on a copy of the broker's disks (docs/design/tiered-storage.md).
    public struct BrokerIdentity: Hashable, Sendable {
        /// The incarnation ID with which the process has registered.
        public let incarnation: String
        /// A text without white space that identifies the broker's metadata directory until the machine is rebooted.
        /// The text consists of the kernel's boot ID and the directory's device and inode numbers.
        public let location: String

        public init(incarnation: String, location: String) {
            (self.incarnation, self.location) = (incarnation, location)
        }
    }

    /// The name of the cluster-wide config that lists the ownership tokens which the cluster has issued, with the
    /// newest token last. A cluster may change the bucket only if this list contains the token that is stored in the
    /// bucket.
    public static let tokensConfigName = "remote.log.storage.owner.tokens"
    /// The name of the broker setting that forbids the cluster to write or delete objects in the tiered storage bucket.
    public static let readOnlyConfigName = "remote.log.storage.read.only"
    /// The name of the broker setting that lets a cluster take over the bucket's key prefix automatically, if the
    /// owning cluster does not object in time.
    public static let automaticTakeOverConfigName = "remote.log.storage.auto.take.over.enable"
    /// The maximum size in bytes of the object that stores the bucket's owner.
    public static let sizeMax = 256 << 10
    private static let renewalInterval = Duration.minutes(5)
    /// The minimum number of recent ownership tokens that the cluster metadata keeps. A broker may change the bucket
    /// only if the metadata contains the token that is stored in the bucket. A delayed write can put an older token
    /// back into the bucket, so the older tokens must stay valid for a while.
    private static let tokensMin = 16

    public let clusterID: String
    /// A random value that the owning cluster stores both in the bucket and in its cluster metadata, and renews
    /// regularly. A broker may change the bucket only if its cluster metadata contains this value. Nil until the first
    /// value has been stored.
    public var token: String?
    /// The inter-broker addresses of the brokers of the cluster that owns the key prefix. If the list is empty, the
    /// ownership check accepts a broker at any address.
    public var addresses: [String] = []
    /// The offset of the metadata log at the time when the ownership token was issued.
    public var metadataOffset = Offset.none
    /// The time at which the ownership token was issued.
    public var renewalTime = Timestamp(0)
    /// The random ID of a pending request to take over the key prefix (`OwnershipClaim`), or nil. A running broker of
    /// the owning cluster rejects the request by removing the ID.
    public var claim: String?
    /// The incarnation IDs of the registered brokers of the cluster that owns the key prefix. A broker process with one
    /// of these IDs is known to be an original broker, and not a process that was started on a copy of a broker's
    /// disks.
    private var incarnations: [String] = []
    /// The machine and the directory in which each broker last ran (`BrokerIdentity.location`), for the cluster that
    /// owns the bucket's key prefix. A process at one of these locations is known to run on the broker's original
    /// disks, and not on a copy of these disks.
    private var locations: [BrokerID: String] = [:]

    public init(clusterID: String) { self.clusterID = clusterID }

    /// Parses the object that stores the bucket's owner. Unknown lines are ignored.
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

    /// Returns the reason why a broker is not part of the cluster that owns the key prefix in the bucket, or nil if the
    /// broker is part of that cluster.
    ///
    /// - Parameter address: The broker's inter-broker address, or nil to omit the comparison of addresses.
    /// - Parameter tokens: The ownership tokens that the broker's cluster has issued, according to the broker's
    ///   metadata. The owning cluster's tokens include the token that is stored in the bucket.
    public func denial(clusterID: String, address: String?, tokens: [String]) -> Denial? {
        guard clusterID == self.clusterID else { return .otherCluster }
        if let address, !addresses.isEmpty, !addresses.contains(address) { return .otherAddresses }
        if let token, !tokens.contains(token) { return .outdatedMetadata }
        return nil
    }

    /// Returns true if the cluster that owns the bucket should issue a new ownership token. A renewal fences any second
    /// cluster that was started from an earlier copy of the owner's metadata. The second cluster lacks the new token,
    /// and can therefore no longer change the bucket.
    ///
    /// - Parameter changeOffset: The metadata offset of the latest change that the second cluster must not undo, such
    ///   as a change of a topic's configs. A token that was issued before this offset is renewed.
    public func needsRenewal(changeOffset: Offset, now: Timestamp) -> Bool {
        let age = now - renewalTime
        // Also renew the ownership token if the time of its last renewal lies far in the future. Otherwise, a timestamp
        // from a wrong clock would stop the renewals.
        return token == nil || metadataOffset < changeOffset || age >= Self.renewalInterval
            || age <= .zero - Self.renewalInterval
    }

    /// Returns true if a broker is known to be part of the cluster that owns the key prefix, and not of a cluster that
    /// runs on copies of the owner's disks. Such a broker is called *confirmed*, and only a confirmed broker deletes
    /// remote segments.
    ///
    /// A broker is confirmed if the bucket's owner object lists the broker's location or incarnation ID. After a
    /// takeover, the owner object lists no locations, and every broker that has the new ownership token is confirmed.
    public func confirms(_ broker: BrokerIdentity) -> Bool {
        locations.isEmpty || lists(broker)
    }

    /// Returns true if the object that names the bucket's owner lists the broker's location (machine and directory) or
    /// incarnation ID. Such a broker passes the ownership check even if `addresses` lacks the broker's network address.
    public func lists(_ broker: BrokerIdentity) -> Bool {
        locations.values.contains(broker.location) || incarnations.contains(broker.incarnation)
    }

    /// Returns the ownership information to store in the bucket when another cluster takes over the key prefix. The
    /// result lists the new owner's broker `addresses`, and none of the former owner's brokers.
    public func takenOver(byBrokersAt addresses: [String]) -> BucketOwner {
        var next = self
        (next.addresses, next.claim, next.incarnations, next.locations) = (addresses, nil, [], [:])
        return next
    }

    /// Updates this record of the bucket's owner on behalf of `broker`, which is known to belong to the owning cluster.
    /// Also rejects any pending request to take over the cluster's key prefix in the bucket.
    ///
    /// - Parameters:
    ///   - registered: The incarnation ID of each registered broker. These IDs replace the stored IDs.
    ///   - location: The machine and directory in which `broker` runs. The record stores this location.
    public mutating func confirm(
        _ registered: [BrokerID: String], by broker: BrokerID, at location: String
    ) {
        claim = nil
        incarnations = registered.values.sorted()
        locations = locations.filter { registered[$0.key] != nil }
        locations[broker] = location
    }

    /// Returns the oldest ownership tokens in `tokens`, which can be removed because the list has grown too long. The
    /// result never contains the current token.
    public func obsoleteTokens(among tokens: [String]) -> [String] {
        guard tokens.count >= 2 * Self.tokensMin else { return [] }
        return tokens.dropLast(Self.tokensMin).filter { $0 != token }
    }
}

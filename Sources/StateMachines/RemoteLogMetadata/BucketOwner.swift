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
        /// The broker has the right cluster ID, but an unknown address. The bucket stores the broker addresses of the
        /// cluster that owns the remote segments, and this broker's address is not among them.
        case otherAddresses
        /// The broker's cluster metadata is an outdated copy. The cluster that owns the key prefix stores a random
        /// token both in its metadata and in the bucket, but this broker's metadata lacks the bucket's current token.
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
    /// The minimum number of recent ownership tokens that the cluster metadata keeps.
    ///
    /// A cluster regularly writes a new random token to both its metadata and the bucket. A broker is allowed to change
    /// the bucket only if the bucket's token is also in the metadata. A delayed write can replace the bucket's token
    /// with an older token. Keeping the older tokens ensures that the brokers do not lose access in that case.
    private static let tokensMin = 16

    public let clusterID: String
    /// A random token that proves which cluster owns the bucket, or nil if no token has been stored yet. The owning
    /// cluster stores the token both in the bucket and in its cluster metadata, and replaces the token regularly. A
    /// broker may change the bucket only if the broker's cluster metadata contains this token.
    public var token: String?
    /// The inter-broker addresses of the cluster that owns the bucket. The ownership check rejects a broker whose
    /// address is not in this list. An empty list turns off this address check.
    public var addresses: [String] = []
    /// The offset that the owning cluster's metadata log had reached when the cluster generated the current value of
    /// `token`.
    public var metadataOffset = Offset.none
    /// The time at which the ownership token was issued.
    public var renewalTime = Timestamp(0)
    /// The random ID of a pending request to become the bucket's new owner (`OwnershipClaim`), or nil if no request is
    /// pending. If a broker of the current owner is still running, that broker rejects the request by removing the ID.
    public var claim: String?
    /// The incarnation IDs of the registered brokers in the owning cluster. A broker process that has one of these IDs
    /// is known to belong to that cluster. A process that was started from a copy of a broker's disks has a different
    /// ID.
    private var incarnations: [String] = []
    /// The location at which each broker of the bucket's owning cluster last ran. A location identifies a machine and a
    /// directory on that machine (`BrokerIdentity.location`). A copy of a broker's disks has a different location, so
    /// the location distinguishes the original broker from a clone.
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

    /// Checks whether a broker belongs to the cluster that this record names as the owner of the bucket. Returns nil if
    /// it does, and otherwise the reason why it does not.
    ///
    /// - Parameter address: The broker's inter-broker address, or nil to skip the check of the address.
    /// - Parameter tokens: The ownership tokens in the broker's cluster metadata. If this record has a token, the check
    ///   fails unless `tokens` contains it.
    public func denial(clusterID: String, address: String?, tokens: [String]) -> Denial? {
        guard clusterID == self.clusterID else { return .otherCluster }
        if let address, !addresses.isEmpty, !addresses.contains(address) { return .otherAddresses }
        if let token, !tokens.contains(token) { return .outdatedMetadata }
        return nil
    }

    /// Returns true if the cluster that owns the bucket should issue a new ownership token. This is the case if there
    /// is no token, if the periodic renewal is due, or if the token was issued before `changeOffset`.
    ///
    /// A cluster needs the current token in its metadata to change the bucket. A new token thus locks out any second
    /// cluster that was started from an old copy of the owner's metadata.
    ///
    /// - Parameter changeOffset: The metadata offset of the latest event that requires a new token, such as a change of
    ///   a topic's configs.
    public func needsRenewal(changeOffset: Offset, now: Timestamp) -> Bool {
        let age = now - renewalTime
        // Also renew the token if `age` is far below zero. This happens if a broker with a wrong clock has stored a
        // `renewalTime` in the future. Without this rule, the periodic renewals would stop until that future time.
        return token == nil || metadataOffset < changeOffset || age >= Self.renewalInterval
            || age <= .zero - Self.renewalInterval
    }

    /// Returns true if the broker is known to belong to the cluster that owns the bucket. Only such a broker is allowed
    /// to delete remote segments. This rule protects the segments from a second cluster that was started on copies of
    /// the owner's disks.
    ///
    /// The bucket stores a list with the incarnation ID and the location (machine and metadata directory) of each of
    /// the owner's brokers. The result is true if the list contains the incarnation ID or the location of `broker`.
    ///
    /// Right after a cluster has taken over the bucket, the list is empty, and the result is true for every broker.
    /// During that time, only the caller's check of the ownership token (`token`) protects the segments.
    public func confirms(_ broker: BrokerIdentity) -> Bool {
        locations.isEmpty || lists(broker)
    }

    /// Returns true if `broker` is on the bucket's list of the brokers that belong to the owning cluster. The broker is
    /// on the list if either its incarnation ID or its location (machine and metadata directory) matches an entry. This
    /// method does not compare network addresses.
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

    /// Stores the current brokers of the cluster that owns the bucket. This method also removes any pending request of
    /// another cluster to become the owner (`claim`), which rejects that request.
    ///
    /// - Parameters:
    ///   - registered: The incarnation ID of each registered broker. These IDs replace the stored IDs.
    ///   - broker: The broker that makes the update. The caller must have verified that it belongs to the owning
    ///     cluster.
    ///   - location: The machine and directory in which `broker` runs.
    public mutating func confirm(
        _ registered: [BrokerID: String], by broker: BrokerID, at location: String
    ) {
        claim = nil
        incarnations = registered.values.sorted()
        locations = locations.filter { registered[$0.key] != nil }
        locations[broker] = location
    }

    /// Returns the oldest elements of `tokens` if that list has grown too long, so that the caller can remove them. The
    /// result never contains the current token.
    ///
    /// - Parameter tokens: The random values with which the cluster proves that it owns the bucket, oldest first.
    public func obsoleteTokens(among tokens: [String]) -> [String] {
        guard tokens.count >= 2 * Self.tokensMin else { return [] }
        return tokens.dropLast(Self.tokensMin).filter { $0 != token }
    }
}

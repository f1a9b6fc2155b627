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
        /// The broker runs on an outdated copy of the cluster metadata.
        ///
        /// The cluster that owns the bucket regularly writes a new random token to both its metadata and the bucket. A
        /// broker's metadata counts as outdated if the bucket's current token is missing from that metadata.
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

    /// The name of the cluster-wide config that lists the cluster's ownership tokens, with the newest token last.
    ///
    /// An ownership token is a random value that a cluster writes to both this config and the tiered storage bucket. A
    /// cluster may change the bucket only if the bucket's token is in the cluster's list.
    public static let tokensConfigName = "remote.log.storage.owner.tokens"
    /// The name of the broker setting that forbids the cluster to write or delete objects in the tiered storage bucket.
    public static let readOnlyConfigName = "remote.log.storage.read.only"
    /// The name of the broker setting that lets a cluster automatically take over the tiered storage data of another
    /// cluster. The cluster writes a takeover request to the bucket. The takeover succeeds unless the current owner
    /// rejects the request in time.
    public static let automaticTakeOverConfigName = "remote.log.storage.auto.take.over.enable"
    /// The maximum size in bytes of the object that stores the bucket's owner.
    public static let sizeMax = 256 << 10
    private static let renewalInterval = Duration.minutes(5)
    /// The minimum number of recent tokens that the cluster metadata keeps. A token is a random value that proves that
    /// the cluster owns the tiered storage bucket.
    ///
    /// The cluster regularly writes a new token to both its metadata and the bucket. Brokers can change the bucket only
    /// while the bucket's token is in the metadata. The metadata also keeps older tokens, because a delayed write can
    /// put an older token back into the bucket.
    private static let tokensMin = 16

    public let clusterID: String
    /// A random token that proves which cluster owns the bucket, or nil if no token has been stored yet. The owning
    /// cluster stores the token both in the bucket and in its cluster metadata, and replaces the token regularly. A
    /// broker may change the bucket only if the broker's cluster metadata contains this token.
    public var token: String?
    /// The inter-broker addresses of the cluster that owns the bucket. A broker may change the bucket only if its
    /// address is in this list. If the list is empty, addresses are not checked.
    public var addresses: [String] = []
    /// The offset that the owning cluster's metadata log had reached when the cluster generated the current value of
    /// `token`.
    public var metadataOffset = Offset.none
    /// The time at which the bucket's owner last replaced `token`, the random value that proves its ownership.
    public var renewalTime = Timestamp(0)
    /// The random ID of a pending request to take over the bucket (`OwnershipClaim`), or nil if no request is pending.
    /// If the cluster that owns the bucket is still running, one of its brokers rejects the takeover by clearing this
    /// field.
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

    /// Checks whether a broker belongs to the cluster that owns the bucket. Returns nil if the check passes, and
    /// otherwise the reason for the failure.
    ///
    /// - Parameter address: The broker's inter-broker address, or nil to skip the check of the address.
    /// - Parameter tokens: The random values with which the broker's cluster proves its ownership. They come from the
    ///   cluster metadata. If the bucket stores a `token`, this list must contain that token.
    public func denial(clusterID: String, address: String?, tokens: [String]) -> Denial? {
        guard clusterID == self.clusterID else { return .otherCluster }
        if let address, !addresses.isEmpty, !addresses.contains(address) { return .otherAddresses }
        if let token, !tokens.contains(token) { return .outdatedMetadata }
        return nil
    }

    /// Returns true if the cluster should replace `token`, the random value that proves its ownership of the bucket. A
    /// new token is needed if there is no token, if the periodic renewal is due, or if the token was issued before
    /// `changeOffset`.
    ///
    /// A cluster can change the bucket only if its metadata contains the current token. A clone that was started from
    /// an old copy of the metadata lacks the new token, and is therefore locked out.
    ///
    /// - Parameter changeOffset: The metadata offset of the latest event that requires a new token, such as a change of
    ///   a topic's configs.
    public func needsRenewal(changeOffset: Offset, now: Timestamp) -> Bool {
        let age = now - renewalTime
        // Also renew the token if its last renewal appears to be far in the future (negative `age`). A broker with a
        // wrong clock can store such a `renewalTime`. Without this rule, the periodic renewals would stop until that
        // future time.
        return token == nil || metadataOffset < changeOffset || age >= Self.renewalInterval
            || age <= .zero - Self.renewalInterval
    }

    /// Returns true if `broker` counts as a member of the cluster that owns the bucket. Only members are allowed to
    /// delete remote segments. This rule protects the segments from a second cluster that runs on copies of the owner's
    /// disks.
    ///
    /// The bucket stores a list of the members. `broker` must match an entry by its incarnation ID or by its location
    /// (machine and metadata directory).
    ///
    /// As an exception, every broker passes while the list is empty, which happens right after a takeover of the
    /// bucket. The only protection is then the caller's check that the cluster metadata contains the bucket's random
    /// `token`.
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

    /// Updates the list of brokers in the cluster that owns the bucket. If another cluster has requested to take over
    /// the bucket, this method rejects the request by clearing `claim`.
    ///
    /// - Parameters:
    ///   - registered: The incarnation ID of each registered broker. These IDs replace the stored IDs.
    ///   - broker: The broker that makes the update. The caller must have verified that this broker belongs to the
    ///     owning cluster.
    ///   - location: The machine and directory in which `broker` runs.
    public mutating func confirm(
        _ registered: [BrokerID: String], by broker: BrokerID, at location: String
    ) {
        claim = nil
        incarnations = registered.values.sorted()
        locations = locations.filter { registered[$0.key] != nil }
        locations[broker] = location
    }

    /// Returns the old ownership tokens that the caller can remove. A token is a random value with which the cluster
    /// proves that it owns the bucket. The result is empty while `tokens` is short, and never contains the current
    /// token.
    ///
    /// - Parameter tokens: The cluster's tokens, oldest first.
    public func obsoleteTokens(among tokens: [String]) -> [String] {
        guard tokens.count >= 2 * Self.tokensMin else { return [] }
        return tokens.dropLast(Self.tokensMin).filter { $0 != token }
    }
}

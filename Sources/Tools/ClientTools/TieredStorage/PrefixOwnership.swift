internal import Bytes
internal import ClientRuntime
internal import Model
internal import ObjectAccess
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import TieredBucket
internal import ToolKit

/// Reads and changes the owner of a key prefix in the tiered storage bucket. The owner is the only cluster that may
/// write and delete objects under the prefix (docs/design/tiered-storage.md).
struct PrefixOwnership {
    /// How long the tool waits after it has taken over the bucket, before it checks that the takeover is still in
    /// effect. The bucket's former owner may have a write in flight that undoes the takeover, and the wait lets that
    /// write arrive first.
    private static let settlingTime = Duration.seconds(2)
    private static let attemptsMax = 3
    private static let allBrokers = ConfigResource(.broker, "")

    let bucket: Bucket
    let admin: Admin
    let host: ToolContext

    private var url: String { bucket.manager.store.url }

    /// Reads from the bucket which cluster owns the key prefix. Returns nil if no cluster has claimed the prefix.
    func readOwner() async throws(ToolFailure) -> BucketOwner? {
        do {
            let content = try await bucket.request {
                $0.readWhole(
                    bucket.manager.keys.ownerKey, sizeLimit: BucketOwner.sizeMax, completion: $1)
            }
            return BucketOwner(parsing: content.utf8 ?? "")
        } catch .store(let error) where error.kind == .noSuchKey {
            return nil
        } catch {
            throw .failed("The bucket cannot be read: \(error.description)")
        }
    }

    /// Returns the reason why the cluster must not change the bucket, or nil if the cluster may change the bucket.
    func denial(by owner: BucketOwner?) async throws(ToolFailure) -> String? {
        let clusterID = try await requireSuccess(await admin.describeCluster()).clusterID
        let keys = [BucketOwner.readOnlyConfigName, BucketOwner.tokensConfigName]
        let configs = try await requireSuccess(
            await admin.describeConfigs([Self.allBrokers], keys: keys)
        ).flatMap(\.entries)
        func value(of name: String) -> String { configs.first { $0.name == name }?.value ?? "" }
        guard value(of: BucketOwner.readOnlyConfigName) != "true" else {
            return "The cluster has attached \(url) read-only."
        }
        let tokens = value(of: BucketOwner.tokensConfigName).split(separator: ",").map(String.init)
        guard let owner,
            let denial = owner.denial(clusterID: clusterID, address: nil, tokens: tokens)
        else { return nil }
        return denial == .otherCluster
            ? "\(url) belongs to cluster \(owner.clusterID), and the brokers belong to cluster \(clusterID)."
            : "The owner of \(url) has newer cluster metadata than the brokers."
    }

    /// Throws unless the cluster is allowed to write and delete objects under the bucket's key prefix.
    func require() async throws(ToolFailure) {
        guard let denial = try await denial(by: readOwner()) else { return }
        throw .failed(
            "\(denial) Correct --config or --bootstrap-server, or run martlet tiered-storage take-over."
        )
    }

    /// Returns true if this cluster is the recorded owner of the key prefix, and may change the bucket.
    func isOwner() async throws(ToolFailure) -> Bool {
        guard let owner = try await readOwner() else { return false }
        return try await denial(by: owner) == nil
    }

    /// Sets the cluster-wide config that forbids the brokers to write or delete objects in the tiered storage bucket.
    func makeReadOnly() async throws(ToolFailure) {
        try await change(.set(BucketOwner.readOnlyConfigName, "true"))
    }

    /// Makes this cluster the owner of the key prefix in the bucket, and fences the former owner.
    func takeOver(recording foreignSegments: ForeignSegments) async throws(ToolFailure) {
        let entropy = try host.runtime().entropy
        let token = UUID.random { entropy.next() }.description
        var owner = BucketOwner(
            clusterID: try await requireSuccess(await admin.describeCluster()).clusterID)
        owner.token = token
        // Add `token` to the cluster config first, and only then write it to the bucket. The token is a random value
        // that proves ownership: a cluster owns the bucket if its config lists the token that is stored in the bucket.
        // With the opposite order, a broker could find an unlisted token and conclude that another cluster is the
        // owner.
        try await change(.append(BucketOwner.tokensConfigName, token))
        // Write the object that names this cluster as the owner. The former owner may be renewing its ownership at the
        // same moment, and can overwrite the object. If that happens, try again.
        for attempt in 1...Self.attemptsMax {
            try await write(owner)
            try await foreignSegments.record()
            try await change(.set(BucketOwner.readOnlyConfigName, "false"))
            guard await pause(for: Self.settlingTime) else { throw .exit(ExitCode.interrupted) }
            guard let denial = try await denial(by: readOwner()) else { break }
            guard attempt < Self.attemptsMax else {
                throw .failed(
                    "The former owner keeps renewing its ownership. \(denial) This cluster is no longer read-only, "
                        + "but does not change the bucket. Stop the former owner, and run the command again."
                )
            }
        }
        host.output.line(
            "This cluster now owns \(url). No other Martlet cluster changes its objects.")
    }

    private func write(_ owner: BucketOwner) async throws(ToolFailure) {
        do {
            try await bucket.request { [content = SharedBytes(utf8: owner.text)] in
                $0.write(
                    bucket.manager.keys.ownerKey, bytes: content, mode: .overwrite, completion: $1)
            }
        } catch {
            throw .failed("The owner object cannot be written: \(error.description)")
        }
    }

    private func change(_ change: ConfigChange) async throws(ToolFailure) {
        try await requireSuccess(await admin.alterConfigs(of: Self.allBrokers, [change]))
    }
}

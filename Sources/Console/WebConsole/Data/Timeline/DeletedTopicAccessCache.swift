internal import ClientRuntime
internal import Model
internal import Platform
internal import Telemetry
internal import Wire
internal import WireMessages

/// A cache of the deleted topics that one user is authorized to describe.
///
/// A Metadata request for a missing topic fails with an authorization error if the user may not describe it. The
/// results are cached, because the broker logs each denial.
actor DeletedTopicAccessCache {
    private static let namesMax = 1_000
    private static let maxAge = Duration.minutes(1)

    private let admin: Admin
    private var isDescribable: [Identifier: Bool] = [:]
    private var expiry = Instant.zero

    init(_ admin: Admin) { self.admin = admin }

    /// Returns the most recently deleted topics in `log` that the user may describe.
    func describableDeletedTopics(in log: ClusterChangeLog) async throws(ClientError) -> Set<
        Identifier
    > {
        if SystemClock.monotonic() >= expiry {
            (isDescribable, expiry) = ([:], SystemClock.monotonic() + Self.maxAge)
        }
        let names = Set(log.changes.flatMap(\.deletedTopics).suffix(Self.namesMax))
        let unknown = names.filter { isDescribable[$0] == nil }
        if !unknown.isEmpty {
            let (request, versions) = (
                MetadataRequest(names: Array(unknown)), MetadataRequest.clientVersions
            )
            for topic in try await admin.send(request, versions: versions).message.topics {
                isDescribable[topic.name ?? ""] = [.none, .unknownTopicOrPartition].contains(
                    topic.errorCode)
            }
        }
        return names.filter { isDescribable[$0] == true }
    }
}

internal import Bytes
package import ClientRuntime
package import Model
internal import TextFormats
internal import Wire
internal import WireMessages

/// A query for a node's health data or for the state of tiered storage (docs/design/health.md and
/// docs/design/tiered-storage.md). The query travels in a Martlet-specific tagged field of a DescribeLogDirs request.
/// The broker responds with JSON in the same tagged field.
struct LogDirsQuery: Sendable {
    private static let responseTimeout = Duration.seconds(3)
    /// The maximum number of requests, and the delay between them, while the broker loads metadata.
    private static let attemptsMax = 20
    private static let retryDelay = Duration.milliseconds(100)

    let tag: UInt32
    let subjects: [String]

    /// Returns the query for the status of the tiered partitions that a broker leads.
    static func partitions(of topics: [Identifier]) -> Self {
        Self(tag: DescribeLogDirsRequest.remoteLogsTag, subjects: topics.map(\.text))
    }

    /// Returns the query for the remote sizes of deleted topics.
    static func remoteSizes(ofDeletedTopics ids: [TopicID]) -> Self {
        Self(tag: DescribeLogDirsRequest.deletedTopicsTag, subjects: ids.map(\.description))
    }

    /// Sends the query, and returns the broker's response. Returns nil if the broker does not support the query.
    ///
    /// - Parameter isComplete: A closure that returns true if a response has all values. A response can lack values
    ///   that the broker is still loading. As long as the closure returns false, this method repeats the query, for up
    ///   to about two seconds.
    func send(
        to destination: RequestDestination, using admin: Admin,
        until isComplete: (JSONValue) -> Bool
    ) async throws(ClientError) -> JSONValue? {
        var request = DescribeLogDirsRequest()
        request.topics = []
        let data = SharedBytes(utf8: subjects.joined(separator: ","))
        request.unknownTaggedFields = [RawTaggedField(tag: tag, data: data)]
        var attempt = 1
        while true {
            let response = try await admin.send(
                request, to: destination, within: Self.responseTimeout
            ).message
            guard response.errorCode == .none else {
                throw .rejected(response.errorCode, message: nil)
            }
            guard let field = response.unknownTaggedFields.first(where: { $0.tag == tag }) else {
                return nil
            }
            let json = JSONValue(bytes: field.data) ?? .null
            if isComplete(json) || attempt == Self.attemptsMax { return json }
            attempt += 1
            await admin.sleep(for: Self.retryDelay)
        }
    }
}

extension Admin {
    /// Returns the size in bytes of each deleted topic's remote segments, which is 0 for a topic that was not tiered.
    ///
    /// The result omits a topic whose size is unknown, for example because the client lacks the Describe permission on
    /// the cluster, or because `__remote_log_metadata` is unavailable.
    package func remoteSizes(ofDeletedTopics ids: [TopicID]) async -> [TopicID: Int64] {
        guard !ids.isEmpty else { return [:] }
        let query = LogDirsQuery.remoteSizes(ofDeletedTopics: ids)
        let result = await Result(of: { () async throws(ClientError) -> [JSONValue] in
            try await query.send(to: .any, using: self) { $0.array?.count ?? 0 >= ids.count }?
                .array ?? []
        })
        var sizes: [TopicID: Int64] = [:]
        for element in result.value ?? [] {
            guard let id = UUID(element["topicId"]?.string ?? "") else { continue }
            sizes[TopicID(id)] = element["remoteSize"]?.number?.int64
        }
        return sizes
    }
}

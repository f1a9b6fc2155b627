package import ClientRuntime
package import Model
internal import PrivateMessages
internal import Wire

extension Admin {
    private static let queryTimeout = Duration.seconds(3)
    /// The maximum number of requests of a query, and the delay between them, while the broker loads metadata.
    private static let queryAttemptsMax = 20
    private static let queryRetryDelay = Duration.milliseconds(100)

    /// Sends a request of a private API that reads health data or the state of tiered storage. Returns nil if the
    /// broker runs Apache Kafka.
    ///
    /// - Parameters:
    ///   - broker: The broker to query, or nil for any broker.
    ///   - isComplete: A closure that returns true if a response has all values. A response can lack values that the
    ///     broker is still loading. As long as the closure returns false, this method repeats the request, for up to
    ///     about two seconds.
    /// - Throws: `rejected` if the response has an error, or if the broker runs a Martlet that lacks the API.
    func query<Request: RequestMessage>(
        _ request: Request, on broker: BrokerID?, until isComplete: (Request.Response) -> Bool
    ) async throws(ClientError) -> Request.Response? {
        var attempt = 1
        while true {
            let response: Request.Response
            do {
                response = try await sendPrivate(
                    request, to: broker.map { .node($0) } ?? .any, within: Self.queryTimeout,
                    requirement: "Upgrade that node.")
            } catch {
                guard case .rejected(.unsupportedVersion, _) = error,
                    try await !apiVersions(of: broker).isMartlet
                else { throw error }
                return nil
            }
            var errors = ResponseErrors()
            response.collectErrors(into: &errors)
            if let error = errors.entries.first { throw .rejected(error.code, message: nil) }
            if isComplete(response) || attempt == Self.queryAttemptsMax { return response }
            attempt += 1
            await sleep(for: Self.queryRetryDelay)
        }
    }

    /// Returns the size in bytes of each deleted topic's remote segments, which is 0 for a topic that was not tiered.
    ///
    /// The result omits a topic whose size is unknown, for example because the client lacks the Describe permission on
    /// the cluster, or because `__remote_log_metadata` is unavailable.
    package func remoteSizes(ofDeletedTopics ids: [TopicID]) async -> [TopicID: Int64] {
        guard !ids.isEmpty else { return [:] }
        let request = DescribeRemoteSizesRequest(topicIDs: ids.map(\.uuid))
        let result = await Result(of: {
            () async throws(ClientError) -> [DescribeRemoteSizesResponse.TopicSize] in
            try await query(request, on: nil) { $0.topics.count >= ids.count }?.topics ?? []
        })
        return Dictionary((result.value ?? []).map { (TopicID($0.topicID), $0.sizeBytes) }) { $1 }
    }
}

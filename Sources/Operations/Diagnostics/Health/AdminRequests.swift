package import ClientRuntime
internal import Health
package import Model
internal import Platform

extension Result where Success: Sendable, Failure == ClientError {
    /// Runs a client operation, and stores its value or its error as a `Result`.
    package init(of operation: @Sendable () async throws(ClientError) -> Success) async {
        do { self = .success(try await operation()) } catch { self = .failure(error) }
    }
}

/// Runs `operation` concurrently for each input, and returns the outcomes in input order.
package func concurrently<Input: Sendable, Output: Sendable>(
    _ inputs: [Input], _ operation: @escaping @Sendable (Input) async throws(ClientError) -> Output
) async -> [(input: Input, result: Result<Output, ClientError>)] {
    let results = await withTaskGroup(of: (Int, Result<Output, ClientError>).self) { group in
        for (index, input) in inputs.enumerated() {
            group.addTask {
                let result = await Result(of: { () async throws(ClientError) in
                    try await operation(input)
                })
                return (index, result)
            }
        }
        return await group.reduce(into: []) { $0.append($1) }
    }
    return results.sorted { $0.0 < $1.0 }.map { (inputs[$0], $1) }
}

/// Runs `operation`, and cancels it at `deadline`. The requests of a cancelled operation fail with `cancelled`, so the
/// operation returns the results that it has collected until then.
package func withDeadline<Output: Sendable>(
    _ deadline: Instant, _ operation: @escaping @Sendable () async -> Output
) async -> Output {
    let task = Task(operation: operation)
    let timer = Task {
        try await Task.sleep(for: max(deadline - SystemClock.monotonic(), .zero))
        task.cancel()
    }
    defer { timer.cancel() }
    return await withTaskCancellationHandler {
        await task.value
    } onCancel: {
        task.cancel()
    }
}

/// Runs `operation` with an admin client of its own, so that a failed broker cannot delay other requests.
package func withTemporaryAdmin<Output: Sendable>(
    _ client: ClientConfiguration, _ runtime: ClientRuntime, timeout: Duration? = nil,
    _ operation: @Sendable (Admin) async throws(ClientError) -> Output
) async throws(ClientError) -> Output {
    var client = client
    client.operationTimeout = timeout ?? client.operationTimeout
    let admin = Admin(client, runtime: runtime)
    let result = await Result(of: { () async throws(ClientError) in try await operation(admin) })
    await admin.close()
    return try result.get()
}

extension Admin {
    /// Describes the cluster, including its fenced brokers if the server can list them (Kafka 4.0, KIP-1073).
    func describeClusterWithFencedBrokers() async throws(ClientError) -> ClusterDescription {
        do { return try await describeCluster(includingFenced: true) } catch .unsupportedVersion {
            return try await describeCluster()
        }
    }
}

extension ClientConfiguration {
    /// Returns the configuration of a client that connects only to `address` and does not retry.
    ///
    /// Only `operationTimeout` limits how long this client waits for a slow server. The connection and request timeouts
    /// are set to twice that value, so that they never expire first.
    func direct(to address: ServerAddress) -> ClientConfiguration {
        var direct = self
        (direct.bootstrapServers, direct.isDirect) = ([address], true)
        let limit = operationTimeout * 2
        (direct.connectTimeout, direct.apiVersionsTimeout) = (limit, limit)
        (direct.requestTimeout, direct.slowResponseThreshold) = (limit, limit)
        return direct
    }
}

/// The services that a child process runs for its node. `ParentConnection` calls all methods on its event loop, so they
/// must not block. Completion handlers may run on any thread.
public protocol HostedServices: AnyObject {
    /// Serves an unread connection. The caller still owns `descriptor`.
    func adopt(_ descriptor: Int32, for service: ChildService)

    /// Loads all schemas that were registered before this call. `completion` receives nil, or the cause of a failure.
    func refreshSchemas(completion: @escaping @Sendable (_ failure: String?) -> Void)

    /// A number that changes whenever `schemaIndexEntries` may change.
    var schemaRevision: Int { get }

    /// Returns one entry for each subject of each schema that has been loaded.
    func schemaIndexEntries() -> Set<SchemaIndexEntry>

    /// Stops the schema registry.
    func stopRegistry(completion: @escaping @Sendable () -> Void)

    /// Calls `completion` once the threads that serve requests have each run a task. If that takes too long, the child
    /// process stops its heartbeats, and the node restarts it.
    func checkProgress(completion: @escaping @Sendable () -> Void)
}

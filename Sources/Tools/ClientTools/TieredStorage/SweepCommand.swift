internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import Platform
internal import Ports
internal import RemoteStorage
internal import TieredBucket
package import ToolKit

/// The `martlet sweep` tool, which lists the orphaned objects of tiered storage and deletes them on request.
package enum SweepCommand: Tool {
    package static let name = "sweep"
    package static let summary = "List or delete the orphaned objects of tiered storage."
    package static let scripts: [String] = []
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag(
            "config", .value("file"), "A broker's server.properties, which names the bucket.",
            letter: "c", isRequired: true),
        Flag("delete", "Delete the objects of deleted segments, after listing them."),
        Flag(
            "delete-topic-id", .values("id"),
            "Delete the objects of this topic, which must no longer exist. Repeatable."),
        Flag.bootstrapServer, Flag.commandConfig, Flag.timeout,
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let bucket = try Bucket(configFile: try arguments.required("config"), on: host)
        let admin = try await host.admin(arguments)
        try await PrefixOwnership(bucket: bucket, admin: admin, host: host).require()
        let objects = try await bucket.listObjects().filter {
            $0.key != bucket.manager.keys.ownerKey
        }
        let catalog = try await RemoteLogCatalog.load(
            try host.clientConfiguration(arguments), on: host)
        let plan = SweepPlan(
            objects, keys: bucket.manager.keys, catalog: catalog, now: SystemClock.wall())
        let abandoned = try await withoutExistingTopics(plan.quietTopics, admin)
        for line in report(plan, abandoned) { host.output.line(line) }
        host.output.flush()

        var selected = arguments.has("delete") ? plan.objectsOfDeletedSegments : []
        for id in Set(arguments.values("delete-topic-id")).sorted() {
            guard let topic = abandoned.first(where: { $0.id.description == id }) else {
                throw .failed(
                    "Nothing was deleted, because \(id) is not the ID of a topic that is listed above. The topic "
                        + "exists, can be undeleted, has no objects, or has received an object within the last hour."
                )
            }
            selected += topic.objects
        }
        for (count, object) in selected.enumerated() {
            do { try await bucket.request { $0.delete(object.key, completion: $1) } } catch {
                throw .failed(
                    "The sweep stopped after deleting \(counted(count, "object")): \(error)")
            }
        }
        if !selected.isEmpty { host.output.line("Deleted \(amount(selected)).") }
        await admin.close()
        return ExitCode.success
    }

    /// Returns the topics that no longer exist and cannot be undeleted.
    ///
    /// A topic listing omits the topics that the user may not describe, so these topics would appear to be deleted.
    /// This method therefore describes each topic by name, which fails without the Describe permission. The method
    /// describes the topics both before and after it lists the deleted topics, so it does not return a topic that is
    /// deleted or undeleted in between.
    private static func withoutExistingTopics(_ topics: [SweepPlan.TopicObjects], _ admin: Admin)
        async throws(ToolFailure) -> [SweepPlan.TopicObjects]
    {
        try await mapClientError("The sweep cannot determine which topics exist: ") {
            () throws(ClientError) in
            let absent = try await withoutLiveTopics(topics, admin)
            guard !absent.isEmpty else { return [] }
            let retained = Set(try await admin.listDeletedTopics().map(\.id))
            return try await withoutLiveTopics(absent.filter { !retained.contains($0.id) }, admin)
        }
    }

    private static func withoutLiveTopics(_ topics: [SweepPlan.TopicObjects], _ admin: Admin)
        async throws(ClientError) -> [SweepPlan.TopicObjects]
    {
        var live: Set<TopicID> = []
        for (_, result) in try await admin.describeTopics(Set(topics.map(\.name)).sorted()) {
            if case .failure(.rejected(.unknownTopicOrPartition, _)) = result { continue }
            live.insert(try result.get().id)
        }
        return topics.filter { !live.contains($0.id) }
    }

    // MARK: Output

    private static func report(_ plan: SweepPlan, _ abandoned: [SweepPlan.TopicObjects]) -> [String]
    {
        func section(_ title: String, _ objects: [ObjectSummary], flag: String) -> [String] {
            guard !objects.isEmpty else { return [] }
            return ["\(title): \(amount(objects)). \(flag) deletes these objects."]
                + objects.map { "    \($0.key)" }
        }
        var lines = section("Deleted segments", plan.objectsOfDeletedSegments, flag: "--delete")
        for topic in abandoned {
            lines += section(
                "Topic \(topic.name), which no longer exists", topic.objects,
                flag: "--delete-topic-id=\(topic.id)")
        }
        if lines.isEmpty { lines.append("There are no orphaned objects.") }
        if plan.unknownCount > 0 {
            lines.append(
                "Not in this cluster's metadata: \(counted(plan.unknownCount, "object")). "
                    + "The sweep never deletes such objects.")
        }
        return lines
    }

    private static func amount(_ objects: [ObjectSummary]) -> String {
        "\(counted(objects.count, "object")) with \(counted(objects.reduce(0) { $0 &+ $1.size }, "byte"))"
    }
}

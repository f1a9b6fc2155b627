internal import ClientRuntime
internal import Model
internal import ToolKit

/// Finds and deletes a Kafka Streams application's internal topics during a group deletion or an offset reset.
struct StreamsInternalTopics {
    let host: ToolContext

    /// Returns the repartition and changelog topics of the group's topology. A topic whose name does not follow the
    /// naming convention for internal topics is reported and skipped.
    func all(of group: Identifier, _ admin: Admin) async throws(ToolFailure) -> [Identifier] {
        let described: StreamsGroupDescription
        do {
            described = try await admin.describeStreamsGroup(group)
        } catch .rejected(.groupIdNotFound, _) {
            return []
        } catch {
            throw .failed("Error: \(error.description)")
        }
        let sources = described.sourceTopics
        let candidates = Set(
            described.subtopologies.flatMap { $0.repartitionSources + $0.changelogs })
        return candidates.subtracting(sources).sorted().filter { topic in
            let isOwn =
                topic.hasPrefix("\(group)-") && StreamsResetPlan.hasInternalForm(topic)
            if !isOwn { reportNonInternalTopic(topic, of: group) }
            return isOwn
        }
    }

    func reportNonInternalTopic(_ topic: Identifier, of group: Identifier) {
        host.output.line(
            "\nError: The internal topic '\(topic)' is not inferred as internal and thus will not be "
                + "deleted with the group '\(group)'.")
    }

    /// Deletes internal topics of a streams group that is not itself being deleted.
    func delete(_ topics: [Identifier], of group: Identifier, _ admin: Admin) async {
        guard let failure = await failure(deleting: topics, admin) else { return }
        host.output.line(
            "\nError: Deleting internal topics for group '\(group)' failed due to "
                + failure.description)
    }

    /// Deletes the internal topics of deleted groups and prints the outcome.
    func delete(_ topics: [(group: Identifier, topics: [Identifier])], _ admin: Admin) async {
        guard !topics.isEmpty else { return }
        var failed: [(group: Identifier, failure: ClientError)] = []
        for (group, names) in topics {
            if let failure = await failure(deleting: names, admin) {
                failed.append((group, failure))
            }
        }
        guard !failed.isEmpty else {
            let groups = topics.map { "'\($0.group)'" }.joined(separator: ", ")
            host.output.line(
                "Deletion of associated internal topics of the streams groups (\(groups)) was "
                    + "successful.")
            return
        }
        host.output.line("Deletion of some associated internal topics failed:")
        for (group, failure) in failed {
            host.output.line(
                "* Internal topics of the streams group '\(group)' could not be deleted due to: "
                    + failure.description)
        }
    }

    /// Deletes the topics one at a time, so that a missing topic does not block the others. Returns the last error.
    private func failure(deleting topics: [Identifier], _ admin: Admin) async -> ClientError? {
        var last: ClientError?
        for topic in topics {
            do { try await admin.deleteTopics([topic]) } catch {
                host.output.line("Failed to delete internal topic: \(topic)")
                last = error
            }
        }
        return last
    }
}

internal import InternalRecords
internal import Model
internal import TextFormats
internal import ToolKit

/// The text and the JSON that `cluster-mirrors` prints.
enum MirrorOutput {
    typealias Mirror = ClusterMirrorResult.Mirror

    static func print(_ mirrors: [Mirror], isDetailed: Bool, isJSON: Bool, to output: ToolOutput) {
        guard !isJSON else { return output.json(["mirrors": mirrors.map(json)]) }
        let lines =
            isDetailed ? Array(mirrors.map(description).joined(separator: [""])) : list(mirrors)
        for line in lines { output.line(line) }
    }

    private static func list(_ mirrors: [Mirror]) -> [String] {
        table(
            ["MIRROR", "TOPICS", "SOURCE-CLUSTER-ID", "BOOTSTRAP-SERVERS"],
            mirrors.map {
                [$0.name.text, "\($0.topics.count)", $0.sourceClusterID, $0.bootstrapServers]
            })
    }

    private static func description(of mirror: Mirror) -> [String] {
        let rows = mirror.topics.flatMap { topic in
            topic.partitions.map { partition in
                [
                    topic.name.text, "\(partition.index)", text(partition.sourceOffset),
                    text(partition.destinationOffset), text(partition.lag ?? -1),
                    seconds(partition.lagMs),
                    text(partition.cutOffset), seconds(topic.cutAgeMs), topic.phase.name,
                ]
            }
        }
        let header = [
            "TOPIC", "PARTITION", "SOURCE-OFFSET", "DESTINATION-OFFSET", "LAG", "LAG-SECONDS",
            "CUT-OFFSET",
            "CUT-AGE-SECONDS", "STATE",
        ]
        let title =
            "Mirror \(mirror.name) of cluster \(mirror.sourceClusterID) at \(mirror.bootstrapServers)"
        let patterns = [("Included", mirror.includedTopics), ("Excluded", mirror.excludedTopics)]
            .filter { !$0.1.isEmpty }.map { "\($0.0) topics: \($0.1.joined(separator: ", "))" }
        return [title] + table(header, rows) + patterns + mirror.problems.map { "Problem: \($0)" }
            + mirror.warnings.map { "Warning: \($0)" }
    }

    /// Returns a table that previews a failover. For each partition, the table shows the offset at which the log would
    /// be truncated, the number of copied offsets that the truncation would remove, and the number of offsets that have
    /// not been copied from the source cluster.
    static func failover(of mirror: Mirror) -> [String] {
        let rows = mirror.topics.flatMap { topic in
            topic.partitions.map {
                [
                    topic.name.text, "\($0.index)", text($0.cutOffset), seconds(topic.cutAgeMs),
                    text($0.offsetsBeyondCut), text($0.lag ?? -1),
                ]
            }
        }
        let header = [
            "TOPIC", "PARTITION", "CUT-OFFSET", "CUT-AGE-SECONDS", "BEYOND-CUT", "NOT-COPIED",
        ]
        return table(header, rows)
    }

    /// Returns one line of output for each topic after a failover. The line states the time up to which the topic has
    /// the source cluster's records. `before` is the state of the mirror shortly before the failover.
    static func cuts(of topics: [ClusterMirrorResult.Topic], before: Mirror) -> [String] {
        topics.map { topic in
            let earlier = before.topics.first { $0.name == topic.name }
            let time = max(topic.cutTimeMs, earlier?.cutTimeMs ?? -1)
            guard time >= 0 else { return "Stopped topic \(topic.name) before its first cut." }
            return
                "Stopped topic \(topic.name) with the source's records up to "
                + "\(Timestamp(time).iso8601)."
        }
    }

    private static func table(_ header: [String], _ rows: [[String]]) -> [String] {
        let all = [header] + rows
        let widths = header.indices.dropLast().map { column in
            TextTable.width(all.map { $0[column] }, least: 0) + 1
        }
        return TextTable.lines(all, widths: widths)
    }

    private static func text(_ number: Int64) -> String { number < 0 ? "-" : "\(number)" }

    private static func seconds(_ milliseconds: Int64) -> String {
        milliseconds < 0 ? "-" : "\(milliseconds / 1_000).\(milliseconds % 1_000 / 100)"
    }

    // MARK: JSON

    private static func known(_ number: Int64) -> Int64? { number < 0 ? nil : number }

    private static func json(_ mirror: Mirror) -> JSONValue {
        [
            "name": mirror.name, "sourceClusterId": mirror.sourceClusterID,
            "bootstrapServers": mirror.bootstrapServers, "includedTopics": mirror.includedTopics,
            "excludedTopics": mirror.excludedTopics,
            "coordinator": known(Int64(mirror.coordinatorID)),
            "cutAgeMs": known(mirror.cutAgeMs), "exactlyOnce": mirror.isExactlyOnce,
            "problems": mirror.problems, "warnings": mirror.warnings,
            "topics": mirror.topics.map(json),
        ]
    }

    private static func json(_ topic: ClusterMirrorResult.Topic) -> JSONValue {
        [
            "name": topic.name, "state": topic.phase.name,
            "failure": topic.failure.isEmpty ? nil : topic.failure,
            "cutTimeMs": known(topic.cutTimeMs), "cutAgeMs": known(topic.cutAgeMs),
            "partitions": topic.partitions.map(json),
        ]
    }

    private static func json(_ partition: ClusterMirrorResult.Partition) -> JSONValue {
        [
            "partition": partition.index, "leader": known(Int64(partition.leaderID)),
            "sourceOffset": known(partition.sourceOffset),
            "destinationOffset": known(partition.destinationOffset),
            "lag": partition.lag, "lagMs": known(partition.lagMs),
            "cutOffset": known(partition.cutOffset),
            "offsetsBeyondCut": known(partition.offsetsBeyondCut),
            "problem": partition.problem.isEmpty ? nil : partition.problem,
        ]
    }
}

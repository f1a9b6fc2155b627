internal import ClientRuntime
internal import Model
package import ToolKit

/// The `--json` output of the tools for consumer groups, share groups and streams groups.
enum GroupJSON {
    /// Returns the JSON fields that every `--describe` output of a consumer group contains.
    static func consumerGroup(_ group: GroupDescription) -> JSONOutputValue {
        summary(group, type: group.isClassic ? "Classic" : "Consumer")
    }

    /// Returns the JSON fields that every `--describe` output of a share group contains.
    static func shareGroup(_ group: GroupDescription) -> JSONOutputValue {
        summary(group, type: "Share")
    }

    /// Returns the JSON fields that every `--describe` output of a streams group contains.
    static func streamsGroup(_ group: StreamsGroupDescription) -> JSONOutputValue {
        [
            "groupId": group.id, "type": "Streams", "state": group.state,
            "coordinator": group.coordinator, "groupEpoch": group.epoch,
            "targetAssignmentEpoch": group.targetEpoch,
            "topologyEpoch": JSONOutputValue.nonNegative(group.topologyEpoch),
            "memberCount": group.members.count,
        ]
    }

    /// Returns the start offsets of a share group as JSON, sorted by partition.
    static func shareOffsets(_ offsets: [TopicPartition: ShareOffset]) -> [JSONOutputValue] {
        offsets.sorted { $0.key < $1.key }.map { partition, offset in
            partition.jsonValue.merging([
                "leaderEpoch": offset.leaderEpoch, "startOffset": offset.start, "lag": offset.lag,
            ])
        }
    }

    private static func summary(_ group: GroupDescription, type: String) -> JSONOutputValue {
        [
            "groupId": group.id, "type": type, "state": group.state,
            "coordinator": group.coordinator, "assignor": JSONOutputValue.nonEmpty(group.assignor),
            "groupEpoch": group.epoch, "targetAssignmentEpoch": group.targetEpoch,
            "memberCount": group.members.count,
        ]
    }
}

extension GroupListing: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "groupId": id, "type": JSONOutputValue.nonEmpty(type),
            "state": JSONOutputValue.nonEmpty(state),
            "protocolType": JSONOutputValue.nonEmpty(protocolType.text),
        ]
    }
}

extension GroupDescription.Member: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "memberId": id, "groupInstanceId": instanceID, "clientId": clientID, "host": host,
            "memberEpoch": epoch, "isUpgraded": isUpgraded, "assignment": assignment,
            "targetAssignment": target,
        ]
    }
}

extension GroupReport.OffsetRow: JSONConvertible {
    var jsonValue: JSONOutputValue {
        let isAssigned = consumerID != GroupReport.missing
        return [
            "topic": partition?.topic, "partition": partition?.partition,
            "leaderEpoch": committed?.leaderEpoch, "currentOffset": committed?.offset,
            "logEndOffset": logEndOffset, "lag": lag, "lagSeconds": lagTime,
            "memberId": JSONOutputValue.text(isAssigned ? consumerID : nil),
            "clientId": JSONOutputValue.text(isAssigned ? clientID : nil),
            "host": JSONOutputValue.text(isAssigned ? host : nil),
        ]
    }
}

extension GroupRebalance: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "startTimestamp": startTime, "durationMs": duration.inMilliseconds,
            "generation": generation,
            "memberCount": memberCount, "cause": cause,
            "memberId": JSONOutputValue.nonEmpty(member.text),
            "lastAwaitedMemberId": JSONOutputValue.nonEmpty(waitedFor.text),
            "isTimedOut": hasTimedOut,
        ]
    }
}

extension StreamsGroupDescription.Member: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "memberId": id, "processId": processID, "clientId": clientID, "memberEpoch": epoch,
            "isClassic": isClassic, "assignment": assignment, "targetAssignment": target,
        ]
    }
}

extension StreamsGroupDescription.Assignment: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        ["activeTasks": active, "standbyTasks": standby, "warmupTasks": warmup]
    }
}

extension StreamsGroupDescription.Tasks: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        ["subtopologyId": subtopology, "partitions": partitions]
    }
}

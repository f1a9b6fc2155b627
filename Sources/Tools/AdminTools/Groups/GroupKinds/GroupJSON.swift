public import ClientRuntime
internal import Model
public import TextFormats
internal import ToolKit

/// The `--json` output of the tools for consumer groups, share groups and streams groups.
enum GroupJSON {
    /// Returns the JSON fields that every `--describe` output of a consumer group contains.
    static func consumerGroup(_ group: GroupDescription) -> JSONValue {
        summary(group, type: group.isClassic ? "Classic" : "Consumer")
    }

    /// Returns the JSON fields that every `--describe` output of a share group contains.
    static func shareGroup(_ group: GroupDescription) -> JSONValue {
        summary(group, type: "Share")
    }

    /// Returns the JSON fields that every `--describe` output of a streams group contains.
    static func streamsGroup(_ group: StreamsGroupDescription) -> JSONValue {
        [
            "groupId": group.id, "type": "Streams", "state": group.state,
            "coordinator": group.coordinator, "groupEpoch": group.epoch,
            "targetAssignmentEpoch": group.targetEpoch,
            "topologyEpoch": JSONValue.nonNegative(group.topologyEpoch),
            "memberCount": group.members.count,
        ]
    }

    /// Returns the start offsets of a share group as JSON, sorted by partition.
    static func shareOffsets(_ offsets: [TopicPartition: ShareOffset]) -> [JSONValue] {
        offsets.sorted { $0.key < $1.key }.map { partition, offset in
            partition.jsonValue.merging([
                "leaderEpoch": offset.leaderEpoch, "startOffset": offset.start, "lag": offset.lag,
            ])
        }
    }

    private static func summary(_ group: GroupDescription, type: String) -> JSONValue {
        [
            "groupId": group.id, "type": type, "state": group.state,
            "coordinator": group.coordinator, "assignor": JSONValue.nonEmpty(group.assignor),
            "groupEpoch": group.epoch, "targetAssignmentEpoch": group.targetEpoch,
            "memberCount": group.members.count,
        ]
    }
}

extension GroupListing: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "groupId": id, "type": JSONValue.nonEmpty(type),
            "state": JSONValue.nonEmpty(state),
            "protocolType": JSONValue.nonEmpty(protocolType.text),
        ]
    }
}

extension GroupDescription.Member: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "memberId": id, "groupInstanceId": instanceID, "clientId": clientID, "host": host,
            "memberEpoch": epoch, "isUpgraded": isUpgraded, "assignment": assignment,
            "targetAssignment": target,
        ]
    }
}

extension GroupReport.OffsetRow: JSONConvertible {
    var jsonValue: JSONValue {
        let isAssigned = consumerID != GroupReport.missing
        return [
            "topic": partition?.topic, "partition": partition?.partition,
            "leaderEpoch": committed?.leaderEpoch, "currentOffset": committed?.offset,
            "logEndOffset": logEndOffset, "lag": lag, "lagSeconds": lagTime,
            "memberId": isAssigned ? consumerID : String?.none,
            "clientId": isAssigned ? clientID : String?.none,
            "host": isAssigned ? host : String?.none,
        ]
    }
}

extension GroupRebalance: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "startTimestamp": startTime, "durationMs": duration.inMilliseconds,
            "generation": generation,
            "memberCount": memberCount, "cause": cause,
            "memberId": JSONValue.nonEmpty(member.text),
            "lastAwaitedMemberId": JSONValue.nonEmpty(waitedFor.text),
            "isTimedOut": hasTimedOut,
        ]
    }
}

extension StreamsGroupDescription.Member: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "memberId": id, "processId": processID, "clientId": clientID, "memberEpoch": epoch,
            "isClassic": isClassic, "assignment": assignment, "targetAssignment": target,
        ]
    }
}

extension StreamsGroupDescription.Assignment: JSONConvertible {
    public var jsonValue: JSONValue {
        ["activeTasks": active, "standbyTasks": standby, "warmupTasks": warmup]
    }
}

extension StreamsGroupDescription.Tasks: JSONConvertible {
    public var jsonValue: JSONValue {
        ["subtopologyId": subtopology, "partitions": partitions]
    }
}

internal import Client
internal import Model

/// The `--json` output of the tools for consumer groups, share groups and streams groups.
enum GroupJSON {
    /// The fields that every `--describe` view of a consumer group has.
    static func consumerGroup(_ group: GroupDescription) -> JSONPiece {
        summary(group, type: group.isClassic ? "Classic" : "Consumer")
    }

    /// The fields that every `--describe` view of a share group has.
    static func shareGroup(_ group: GroupDescription) -> JSONPiece { summary(group, type: "Share") }

    /// The fields that every `--describe` view of a streams group has.
    static func streamsGroup(_ group: StreamsGroupDescription) -> JSONPiece {
        [
            "groupId": group.id, "type": "Streams", "state": group.state,
            "coordinator": group.coordinator, "groupEpoch": group.epoch,
            "targetAssignmentEpoch": group.targetEpoch,
            "topologyEpoch": JSONPiece.nonNegative(group.topologyEpoch),
            "memberCount": group.members.count,
        ]
    }

    /// The start offsets of a share group, sorted by partition.
    static func shareOffsets(_ offsets: [TopicPartition: ShareOffset]) -> [JSONPiece] {
        offsets.sorted { $0.key < $1.key }.map { partition, offset in
            partition.jsonValue.merging([
                "leaderEpoch": offset.leaderEpoch, "startOffset": offset.start, "lag": offset.lag,
            ])
        }
    }

    private static func summary(_ group: GroupDescription, type: String) -> JSONPiece {
        [
            "groupId": group.id, "type": type, "state": group.state,
            "coordinator": group.coordinator, "assignor": JSONPiece.nonEmpty(group.assignor),
            "groupEpoch": group.epoch, "targetAssignmentEpoch": group.targetEpoch,
            "memberCount": group.members.count,
        ]
    }
}

extension GroupListing: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "groupId": id, "type": JSONPiece.nonEmpty(type), "state": JSONPiece.nonEmpty(state),
            "protocolType": JSONPiece.nonEmpty(protocolType.text),
        ]
    }
}

extension GroupDescription.Member: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "memberId": id, "groupInstanceId": instanceID, "clientId": clientID, "host": host,
            "memberEpoch": epoch, "isUpgraded": isUpgraded, "assignment": assignment,
            "targetAssignment": target,
        ]
    }
}

extension GroupReport.OffsetRow: JSONConvertible {
    var jsonValue: JSONPiece {
        let isAssigned = consumerID != GroupReport.missing
        return [
            "topic": partition?.topic, "partition": partition?.partition,
            "leaderEpoch": committed?.leaderEpoch, "currentOffset": committed?.offset,
            "logEndOffset": logEndOffset, "lag": lag, "lagSeconds": lagTime,
            "memberId": JSONPiece.text(isAssigned ? consumerID : nil),
            "clientId": JSONPiece.text(isAssigned ? clientID : nil),
            "host": JSONPiece.text(isAssigned ? host : nil),
        ]
    }
}

extension GroupRebalance: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "startTimestamp": began, "durationMs": took.inMilliseconds, "generation": generation,
            "memberCount": memberCount, "cause": cause, "memberId": JSONPiece.nonEmpty(member.text),
            "lastAwaitedMemberId": JSONPiece.nonEmpty(waitedFor.text), "isTimedOut": hasTimedOut,
        ]
    }
}

extension StreamsGroupDescription.Member: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "memberId": id, "processId": processID, "clientId": clientID, "memberEpoch": epoch,
            "isClassic": isClassic, "assignment": assignment, "targetAssignment": target,
        ]
    }
}

extension StreamsGroupDescription.Assignment: JSONConvertible {
    var jsonValue: JSONPiece {
        ["activeTasks": active, "standbyTasks": standby, "warmupTasks": warmup]
    }
}

extension StreamsGroupDescription.Tasks: JSONConvertible {
    var jsonValue: JSONPiece { ["subtopologyId": subtopology, "partitions": partitions] }
}

extension StreamsReport.OffsetRow: JSONConvertible {
    var jsonValue: JSONPiece {
        partition.jsonValue.merging([
            "leaderEpoch": committed?.leaderEpoch, "currentOffset": committed?.offset,
            "logEndOffset": end, "lag": lag,
        ])
    }
}

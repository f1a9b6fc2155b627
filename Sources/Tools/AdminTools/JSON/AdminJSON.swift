internal import Bytes
public import ClientRuntime
public import Model
public import TextFormats
internal import ToolKit

// The `--json` representations of the admin client's results. `GroupJSON.swift` has those of groups.

extension ConfigEntry: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "name": name, "value": value, "source": source.name, "isSensitive": isSensitive,
            "isReadOnly": isReadOnly, "synonyms": synonyms,
        ]
    }
}

extension ConfigEntry.Synonym: JSONConvertible {
    public var jsonValue: JSONValue {
        ["name": name, "value": value, "source": source.name]
    }
}

extension ScramCredentialInfo: JSONConvertible {
    public var jsonValue: JSONValue {
        ["mechanism": ScramMechanism(rawValue: mechanism)?.name, "iterations": iterations]
    }
}

extension AclBinding: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "resourceType": kind.text, "resourceName": name, "patternType": pattern.text,
            "principal": principal, "host": host, "operation": operation.text,
            "permissionType": permission.text,
        ]
    }
}

extension DelegationToken: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "tokenId": id, "hmac": hmac.base64, "owner": owner,
            "requester": JSONValue.nonEmpty(requester.text), "renewers": renewers,
            "issueTimestamp": issued, "expiryTimestamp": expiry, "maxTimestamp": maxTimestamp,
        ]
    }
}

extension OngoingReassignment: JSONConvertible {
    public var jsonValue: JSONValue {
        partition.jsonValue.merging([
            "replicas": replicas, "addingReplicas": adding, "removingReplicas": removing,
        ])
    }
}

extension LogDirectoryReplica: JSONConvertible {
    public var jsonValue: JSONValue {
        partition.jsonValue.merging([
            "sizeBytes": size, "offsetLag": JSONValue.nonNegative(offsetLag),
            "isFuture": isFuture,
        ])
    }
}

extension TransactionListing: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "transactionalId": id, "coordinatorId": coordinator, "producerId": producerID,
            "state": state,
        ]
    }
}

extension TransactionDescription {
    /// Returns the transaction as `--json` prints it.
    ///
    /// - Parameter now: The time up to which the duration of an open transaction is measured.
    func jsonValue(now: Timestamp) -> JSONValue {
        let duration = startedAt.map { (now - $0).inMilliseconds }
        return [
            "transactionalId": id, "coordinatorId": coordinator, "producerId": producerID,
            "state": state, "producerEpoch": producerEpoch, "timeoutMs": timeout.inMilliseconds,
            "startTimestamp": startedAt, "durationMs": duration, "partitions": partitions,
        ]
    }
}

extension ProducerDescription: JSONConvertible {
    public var jsonValue: JSONValue {
        [
            "producerId": id, "producerEpoch": epoch,
            "coordinatorEpoch": JSONValue.nonNegative(coordinatorEpoch),
            "lastSequence": JSONValue.nonNegative(lastSequence),
            "lastTimestamp": lastTimestamp,
            "transactionStartOffset": transactionStart,
        ]
    }
}

extension Arguments {
    /// Returns the exit code of a command that has printed a result or an error for each group or node. Kafka's tools
    /// exit with 0 in both cases. A JSON document lacks the failed entries, so `--json` fails if there are any.
    func exitCode(allSucceeded: Bool) -> Int32 {
        allSucceeded || !isJSON ? ExitCode.success : ExitCode.failure
    }
}

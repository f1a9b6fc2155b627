internal import Bytes
internal import ClientRuntime
package import Model
package import ToolKit

// The `--json` representations of the admin client's results. `GroupJSON.swift` has those of groups.

extension ConfigEntry: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "name": name, "value": value, "source": source.name, "isSensitive": isSensitive,
            "isReadOnly": isReadOnly, "synonyms": synonyms,
        ]
    }
}

extension ConfigEntry.Synonym: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        ["name": name, "value": value, "source": source.name]
    }
}

extension ScramCredentialInfo: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        ["mechanism": ScramMechanism(rawValue: mechanism)?.name, "iterations": iterations]
    }
}

extension AclBinding: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "resourceType": kind.text, "resourceName": name, "patternType": pattern.text,
            "principal": principal, "host": host, "operation": operation.text,
            "permissionType": permission.text,
        ]
    }
}

extension DelegationToken: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "tokenId": id, "hmac": hmac.base64, "owner": owner,
            "requester": JSONOutputValue.nonEmpty(requester.text), "renewers": renewers,
            "issueTimestamp": issued, "expiryTimestamp": expiry, "maxTimestamp": maxTimestamp,
        ]
    }
}

extension OngoingReassignment: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        partition.jsonValue.merging([
            "replicas": replicas, "addingReplicas": adding, "removingReplicas": removing,
        ])
    }
}

extension LogDirectoryReplica: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        partition.jsonValue.merging([
            "sizeBytes": size, "offsetLag": JSONOutputValue.nonNegative(offsetLag),
            "isFuture": isFuture,
        ])
    }
}

extension TransactionListing: JSONConvertible {
    package var jsonValue: JSONOutputValue {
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
    func jsonValue(now: Timestamp) -> JSONOutputValue {
        let duration = startedAt.map { (now - $0).inMilliseconds }
        return [
            "transactionalId": id, "coordinatorId": coordinator, "producerId": producerID,
            "state": state, "producerEpoch": producerEpoch, "timeoutMs": timeout.inMilliseconds,
            "startTimestamp": startedAt, "durationMs": duration, "partitions": partitions,
        ]
    }
}

extension ProducerDescription: JSONConvertible {
    package var jsonValue: JSONOutputValue {
        [
            "producerId": id, "producerEpoch": epoch,
            "coordinatorEpoch": JSONOutputValue.nonNegative(coordinatorEpoch),
            "lastSequence": JSONOutputValue.nonNegative(lastSequence),
            "lastTimestamp": lastTimestamp,
            "transactionStartOffset": transactionStart,
        ]
    }
}

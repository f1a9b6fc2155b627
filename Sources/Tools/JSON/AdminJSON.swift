// The `--json` representations of the admin client's results. `GroupJSON.swift` has those of groups.

internal import Bytes
internal import Client
internal import Model

extension ConfigEntry: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "name": name, "value": value, "source": source.name, "isSensitive": isSensitive,
            "isReadOnly": isReadOnly, "synonyms": synonyms,
        ]
    }
}

extension ConfigEntry.Synonym: JSONConvertible {
    var jsonValue: JSONPiece { ["name": name, "value": value, "source": source.name] }
}

extension ScramCredentialInfo: JSONConvertible {
    var jsonValue: JSONPiece {
        ["mechanism": ScramMechanism(rawValue: mechanism)?.name, "iterations": iterations]
    }
}

extension AccessRule: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "resourceType": kind.text, "resourceName": name, "patternType": pattern.text,
            "principal": principal, "host": host, "operation": operation.text,
            "permissionType": permission.text,
        ]
    }
}

extension DelegationToken: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "tokenId": id, "hmac": hmac.base64, "owner": owner,
            "requester": JSONPiece.nonEmpty(requester.text), "renewers": renewers,
            "issueTimestamp": issued, "expiryTimestamp": expiry, "maxTimestamp": end,
        ]
    }
}

extension OngoingReassignment: JSONConvertible {
    var jsonValue: JSONPiece {
        partition.jsonValue.merging([
            "replicas": replicas, "addingReplicas": adding, "removingReplicas": removing,
        ])
    }
}

extension DirectoryReplica: JSONConvertible {
    var jsonValue: JSONPiece {
        partition.jsonValue.merging([
            "sizeBytes": size, "offsetLag": JSONPiece.nonNegative(offsetLag), "isFuture": isFuture,
        ])
    }
}

extension TransactionListing: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "transactionalId": id, "coordinatorId": coordinator, "producerId": producerID,
            "state": state,
        ]
    }
}

extension TransactionDescription {
    /// - Parameter now: The time up to which the duration of an open transaction is measured.
    func jsonValue(now: Timestamp) -> JSONPiece {
        let duration = startedAt.map { (now - $0).inMilliseconds }
        return [
            "transactionalId": id, "coordinatorId": coordinator, "producerId": producerID,
            "state": state, "producerEpoch": producerEpoch, "timeoutMs": timeout.inMilliseconds,
            "startTimestamp": startedAt, "durationMs": duration, "partitions": partitions,
        ]
    }
}

extension ProducerDescription: JSONConvertible {
    var jsonValue: JSONPiece {
        [
            "producerId": id, "producerEpoch": epoch,
            "coordinatorEpoch": JSONPiece.nonNegative(coordinatorEpoch),
            "lastSequence": JSONPiece.nonNegative(lastSequence), "lastTimestamp": lastTimestamp,
            "transactionStartOffset": transactionStart,
        ]
    }
}

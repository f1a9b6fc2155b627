internal import Bytes
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
package import Model
internal import Ports
internal import ProducerState
internal import Records
package import Replicas
internal import Replication
internal import ServerCore

/// The transaction markers that a leader appends during the failover of a cluster mirror, after the failover has
/// truncated the log.
extension Partition {
    /// The next transaction marker that a mirror's failover must append, or nil if the log needs no more markers.
    ///
    /// The failover first appends a commit or abort marker for each open transaction. If mirrored producer IDs could
    /// collide with this cluster's producer IDs, it then appends a special marker that clears the log's producer state.
    /// Without that marker, a local producer could be fenced, or its batches could be mistaken for duplicates.
    ///
    /// No markers are needed if the topic was originally written in this cluster, and the mirror has not changed the
    /// log yet. This cluster's own transaction coordinators will then end the open transactions.
    var nextFailoverMarker: (producer: ProducerID, epoch: Int16, marker: EndTransactionMarker)? {
        guard let mirror, !mirror.cut.keepsOwnRecords, let producers = log.producers else {
            return nil
        }
        if let open = producers.open.first, let entry = producers.entry(open.producerID) {
            let marker = EndTransactionMarker(
                isCommit: mirror.cut.committedProducerIDs.contains(open.producerID.rawValue),
                coordinatorEpoch: max(entry.coordinatorEpoch, 0))
            return (entry.producerID, entry.epoch, marker)
        }
        guard let lowest = producers.sortedEntries.first?.producerID,
            lowest.rawValue < mirror.topic.firstUnassignedProducerID
        else { return nil }
        let marker = EndTransactionMarker(isCommit: false, coordinatorEpoch: 0)
        return (ProducerStateTable.resetProducerID, 0, marker)
    }

    /// Appends the transaction markers that the failover still needs. If the log cannot be written at present, a later
    /// call appends the remaining markers.
    func appendFailoverMarkers() {
        while let epoch = leader?.leaderEpoch, !log.lacksProducerState,
            let next = nextFailoverMarker, mirrorAppendObstacle == nil
        {
            let bytes = RecordBatchBuilder.endTransaction(
                next.marker, producerID: next.producer, producerEpoch: next.epoch,
                timestamp: context.loop.wallTime, offset: log.logEndOffset, leaderEpoch: epoch)
            do throws(LogError) {
                try appendMirrored(bytes, recordCount: 1)
            } catch {
                return storageFailed(error)
            }
        }
    }
}

/// The properties of a leader's log that a cluster mirror needs in order to plan a failover, for example in order to
/// choose the offsets at which the failover truncates the logs.
extension Partition {
    /// The highest controller-assigned producer ID in the log's producer state. The value ignores the IDs that
    /// producers have chosen themselves (see `ProducerID.firstSelfAssigned`).
    package var highestAssignedProducerID: ProducerID {
        log.producers?.sortedEntries.last { $0.producerID < ProducerID.firstSelfAssigned }?
            .producerID ?? .none
    }

    /// The producers that have an open transaction or a transaction marker in the log's producer state.
    var transactionalProducers: [ClusterMirrorReport.Producer] {
        (log.producers?.sortedEntries ?? [])
            .filter { $0.coordinatorEpoch >= 0 || $0.transactionFirstOffset != nil }
            .map {
                .init(
                    producerID: $0.producerID.rawValue, lastOffset: $0.lastOffset.rawValue,
                    openTransactionOffset: $0.transactionFirstOffset?.rawValue ?? -1)
            }
    }

    /// Returns the difference between the timestamps of the last batch and of the batch at `offset`, in milliseconds.
    func timestampSpan(from offset: Offset) throws(LogError) -> Int64 {
        let start = max(offset, log.logStartOffset)
        guard start < log.logEndOffset else { return 0 }
        var times: [Int64] = []
        for position in [start, log.logEndOffset - 1] {
            var batches = try log.read(
                from: position, upTo: log.logEndOffset, maxBytes: 1, minOneBatch: true
            ).batches
            times.append(max(0, try batches.next()?.header.maxTimestamp.rawValue ?? 0))
        }
        return abs(times[1] - times[0])
    }
}

internal import LogStorage
internal import Metadata
internal import Model
internal import ProducerState
package import Replicas
internal import ServerCore
internal import Telemetry

/// Ends the transactions that were open when a topic was deleted (docs/design/replication.md). Transaction coordinators
/// write no markers to a deleted topic, so these transactions would otherwise block `read_committed` consumers of the
/// restored topic forever.
extension DeletedLogRestorer {
    /// Appends a marker for each such transaction if this replica is the leader. The marker commits the transaction if
    /// its coordinator has reported the commit, and aborts the transaction otherwise.
    package func endTransactionsFromBeforeDeletion(in partition: Partition) {
        guard partition.leader != nil, let producers = partition.log.producers,
            !producers.open.isEmpty,
            let topic = context.image.deletedTopic(owningLogsOf: partition.key.topicID),
            let restoredEnd = topic.restoredEnd(of: partition.key.partition)
        else { return }
        let entries = producers.open.filter { $0.firstOffset < restoredEnd }
            .compactMap { producers.entry($0.producerID) }
        for entry in entries {
            let isCommit = topic.hasCommit(of: entry.producerID)
            guard partition.endTransaction(of: entry, isCommit: isCommit) else {
                unresolvedTransactions.insert(partition.key)
                return
            }
            context.node.log.info(
                "restoredTransactionEnded",
                [
                    "partition": partition.name, "producerID": entry.producerID.rawValue,
                    "isCommit": isCommit,
                ])
        }
    }

    /// Appends the markers that were rejected earlier, for example because the disk was full.
    func retryUnresolvedTransactions() {
        let partitions = unresolvedTransactions.compactMap { replicaManager.partitions[$0] }
        unresolvedTransactions = []
        for partition in partitions.sorted(by: { $0.name < $1.name }) {
            endTransactionsFromBeforeDeletion(in: partition)
        }
    }
}

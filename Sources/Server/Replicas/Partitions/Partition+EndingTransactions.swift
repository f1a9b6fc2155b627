internal import Bytes
internal import Model
package import ProducerState
internal import Records
internal import ServerCore

extension Partition {
    /// Appends the marker for an open transaction whose coordinator will not send a marker. Returns false if the
    /// append is rejected.
    package func endTransaction(of producer: ProducerStateEntry, isCommit: Bool) -> Bool {
        let marker = TransactionMarkerWrite(
            producerID: producer.producerID, producerEpoch: producer.epoch,
            marker: EndTransactionMarker(
                isCommit: isCommit, coordinatorEpoch: max(producer.coordinatorEpoch, 0)))
        let request = PartitionProduceRequest(index: 0, key: key, records: .empty, end: marker)
        guard case .appended = append(request, acknowledgement: .leader, version: 0) else {
            return false
        }
        return true
    }
}

public import InternalRecords
internal import Metadata

/// Atomicity of controller operations: the records of one operation take effect together or not at all.
extension Controller {
    /// The maximum number of metadata records per controller operation. Without metadata transactions, they must fit in
    /// one batch.
    var recordsMax: Int {
        image.metadataVersion.hasTransactions
            ? ControllerSettings.recordsMax : ControllerSettings.batchRecordsMax
    }

    /// Wraps the records in a metadata transaction if they exceed one batch (KIP-868). If the transaction is still open
    /// after a failover, the new active controller aborts it.
    public func wrappedInTransactionIfNeeded(_ records: [MetadataRecord]) -> [MetadataRecord] {
        guard records.count > ControllerSettings.batchRecordsMax,
            image.metadataVersion.hasTransactions
        else { return records }
        return [.beginTransaction(BeginTransactionRecord())] + records
            + [.endTransaction(EndTransactionRecord())]
    }
}

/// A sink task context that can check whether a partition still contains a given record. The context that the worker
/// passes to a sink task conforms to this protocol.
///
/// An offset alone does not identify a record, because a recreated topic or a restored cluster reuses offsets.
package protocol RecordLookupContext: SinkTaskContext {
    /// Returns true if the partition has a record at `offset` whose `SinkRecord.fingerprint` equals `fingerprint`. The
    /// call blocks until a broker responds.
    func hasRecord(at offset: Int64, of partition: SinkPartition, fingerprint: UInt64)
        throws(ConnectError) -> Bool
}

/// A sink task's context that can check whether a partition still has a record. The worker's context conforms.
///
/// An offset alone does not identify a record, because a recreated topic and a restored cluster use offsets again.
package protocol RecordLookupContext: SinkTaskContext {
    /// Returns true if the partition has a record at `offset` whose `SinkRecord.fingerprint` equals `fingerprint`. The
    /// call blocks until a broker responds.
    func hasRecord(at offset: Int64, of partition: SinkPartition, fingerprint: UInt64)
        throws(ConnectError) -> Bool
}

package import Controller
package import InternalRecords
package import Metadata
package import Model

/// The controller's interface for appending to the metadata log as the quorum leader. Used only on the metadata loop.
package protocol MetadataLogWriter: AnyObject {
    /// The offset the next record will get.
    var logEndOffset: Offset { get }

    /// The voters and `kraft.version`, which metadata records do not contain.
    var quorumMembership: QuorumMembership { get }

    /// Checks that this node is still the leader in `term`. `completion` receives true once a majority of the voters
    /// has confirmed the leadership. Only confirmations from `time` onwards count. `completion` receives false if the
    /// node loses the leadership first.
    func confirmLeadership(
        in term: Term, since time: Instant, _ completion: @escaping (Bool) -> Void)

    /// Appends control records with the new `kraft.version` and the voter set. `completion` receives the offset of the
    /// last control record. It is called before the quorum listener is notified that this record is committed.
    func raiseKRaftVersion(
        to level: Int16, _ completion: @escaping (Result<Offset, ControllerError>) -> Void)

    /// Appends records to the metadata log in one operation. The quorum listener is notified later if the records are
    /// committed, but they may also never be committed.
    ///
    /// - Parameters:
    ///   - versions: The record versions that every node of the cluster can read.
    ///   - firstOffset: The offset that the first record must get, or nil if any offset is acceptable.
    /// - Returns: The offset of the last record, or nil if this node is not the leader in `term` or cannot write.
    func append(
        _ records: [MetadataRecord], versions: MetadataRecordVersions, in term: Term,
        at firstOffset: Offset?
    )
        -> Offset?
}

internal import Bytes
internal import Controller
internal import InternalRecords
internal import Metadata
internal import Model
internal import Wire

/// The size limit for the metadata records that one request produces.
///
/// Every node must be able to fetch and replay these records, and to write them to a snapshot. As in Kafka, they must
/// fit in one batch of the metadata log. Partition changes are not counted: their number follows from the size of the
/// cluster, and fencing a broker must always succeed.
enum MetadataWriteLimit {
    /// Checks the records before they are appended or applied.
    ///
    /// - Throws: RECORD_LIST_TOO_LARGE if the records exceed the limit, INVALID_REQUEST if one cannot be encoded.
    static func check(
        _ records: [MetadataRecord], in versions: MetadataRecordVersions
    ) throws(ControllerError) {
        var bytes = 0
        for record in records {
            if case .partitionChange = record { continue }
            do throws(EncodeError) {
                bytes += try versions.strippingUnsupportedFields(record).framed(
                    version: versions.version(of: record)
                )
                .count
            } catch {
                throw ControllerError(
                    .invalidRequest, "The change cannot be stored in the metadata log: \(error).")
            }
            guard bytes <= MetadataBatchCodec.batchBytesMax else {
                throw ControllerError(
                    .recordListTooLarge,
                    "The change needs more than \(MetadataBatchCodec.batchBytesMax) bytes of metadata "
                        + "records. Split it into smaller requests.")
            }
        }
    }
}

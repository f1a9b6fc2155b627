public import InternalRecords

/// The result of a controller operation: records to append atomically, and the response to send once they are
/// committed. If there are no records, the response waits for the commit of the earlier records on which it is based.
public struct ControllerResult<Response: Sendable>: Sendable {
    public let records: [MetadataRecord]
    public let response: Response

    public init(_ records: [MetadataRecord], _ response: Response) {
        self.records = records
        self.response = response
    }
}

public import InternalRecords

/// The result of a controller operation: metadata records to append atomically, and the response to send once they are
/// committed. A result without records waits until the earlier records that it depends on are committed.
public struct ControllerResult<Response: Sendable>: Sendable {
    public let records: [MetadataRecord]
    public let response: Response

    public init(_ records: [MetadataRecord], _ response: Response) {
        self.records = records
        self.response = response
    }
}

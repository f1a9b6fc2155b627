internal import Bytes
public import Wire

/// The tagged field that reports that two running processes use the same broker ID (docs/design/replication.md). The
/// field is part of that broker's entry in a DescribeCluster response, and holds the address that the second process
/// advertises.
public enum DuplicateBrokerField {
    private static let tag: UInt32 = 0x4d0f

    /// Returns the field that reports a duplicate process at `address`.
    public static func field(address: String) -> RawTaggedField {
        RawTaggedField(tag: tag, data: SharedBytes(utf8: address))
    }

    /// Returns the address of the duplicate process, or nil if `fields` report no duplicate.
    public static func address(in fields: [RawTaggedField]) -> String? {
        fields.first { $0.tag == tag }?.data.utf8
    }
}

extension DescribeLogDirsRequest {
    /// The tag of the Martlet-only field that requests the status of tiered partitions. The response returns the status
    /// in a field with the same tag (docs/design/tiered-storage.md).
    public static let remoteLogsTag: UInt32 = 0x4d61
    /// The tag of the Martlet-only field that requests the remote sizes of deleted topics. The response returns the
    /// sizes in a field with the same tag.
    public static let deletedTopicsTag: UInt32 = 0x4d63
}

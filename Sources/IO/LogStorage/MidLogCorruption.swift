/// The location of corruption in the middle of a log that has no other copy.
public struct MidLogCorruption: Hashable, Sendable {
    /// The segment file in which the valid batches end.
    public let path: String
    /// The byte position in that file at which the valid batches end.
    public let position: Int
    /// The number of segments after that file.
    public let newerSegments: Int
}

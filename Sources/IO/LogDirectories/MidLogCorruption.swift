/// The location of corruption in the middle of a log that has no other copy.
public struct MidLogCorruption: Hashable, Sendable {
    /// The segment file in which the valid batches end.
    public let path: String
    /// The byte position in the corrupt segment file at which the valid batches end.
    public let position: Int

    package init(path: String, position: Int) {
        self.path = path
        self.position = position
    }
}

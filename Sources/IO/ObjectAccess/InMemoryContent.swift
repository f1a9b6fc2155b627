public import Bytes
public import Ports
internal import Synchronization

/// The content of an upload that is already in memory. A retry of the upload needs a new instance.
public final class InMemoryContent: ObjectContent {
    private let remaining: Mutex<ArraySlice<SharedBytes>>

    /// Creates the content that is the concatenation of `pieces`.
    public init(_ pieces: [SharedBytes]) { remaining = Mutex(pieces[...]) }

    public func nextPiece() -> SharedBytes? { remaining.withLock { $0.popFirst() } }
}

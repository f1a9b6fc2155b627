/// The state machine that decides when changed credential files are reloaded. It applies to TLS key stores, TLS trust
/// stores and the secret files of a node.
///
/// The caller reads the files every `checkInterval`. Changed files are loaded once two consecutive checks have found
/// the same contents. This delay avoids loading a half-written file, or a new key whose certificate has not been
/// written yet.
public struct RenewalWatch: Sendable {
    /// The time between two checks of the files.
    public static let checkInterval = Duration.seconds(2)
    /// The number of periodic checks to wait before loading rejected credential files again.
    ///
    /// The files are loaded again even if they have not changed, because a certificate can become valid over time. If
    /// the files are still invalid, they are rejected again, so the node's health report keeps showing the problem.
    private static let checksPerRejection = 10

    /// The hash of the credential files' contents at the last check, or nil if the files could not be read.
    private var contentHash: Int?
    private var isLoadPending = false
    /// Counts the periodic checks since the credential files were rejected as invalid. When the count reaches
    /// `checksPerRejection`, the files are loaded again and the count restarts at zero. The value is nil if the last
    /// reload accepted the files.
    private var checksSinceRejection: Int?

    /// - Parameter contentHash: The hash of the contents of the credential files that are currently loaded.
    public init(contentHash: Int) { self.contentHash = contentHash }

    /// Records the result of a periodic check of the credential files. Returns true if the caller must reload the files
    /// now.
    ///
    /// - Parameter contentHash: The hash of the files' contents, or nil if the files could not be read.
    public mutating func filesRead(contentHash: Int?) -> Bool {
        guard contentHash == self.contentHash else {
            (self.contentHash, isLoadPending) = (contentHash, true)
            return false
        }
        guard !isLoadPending else {
            isLoadPending = false
            return true
        }
        checksSinceRejection = checksSinceRejection.map { ($0 + 1) % Self.checksPerRejection }
        return checksSinceRejection == 0
    }

    public mutating func loadAttempted(isRejected: Bool) {
        checksSinceRejection = isRejected ? 0 : nil
    }
}

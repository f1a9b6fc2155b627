/// The state machine that decides when changed credential files are loaded again. The key stores and trust stores of
/// TLS contexts and the secret files of a node all follow its rules.
///
/// The owner reads the files every `checkInterval`. Changed files are loaded when they have stayed the same for two
/// checks. The delay skips a file that is half written, and a new key whose certificate has not been written yet.
public struct RenewalWatch: Sendable {
    /// The time between two checks of the files.
    public static let checkInterval = Duration.seconds(2)
    /// The number of checks after which rejected files are loaded again. A certificate can become valid in the
    /// meantime. If the files are still invalid, the repeated rejection keeps the problem in the node's health report.
    private static let checksPerRejection = 10

    /// The hash of the contents at the last check, or nil if the files could not be read.
    private var contentHash: Int?
    private var isLoadPending = false
    /// The number of checks since the last load was rejected, or nil if it was not rejected.
    private var checksSinceRejection: Int?

    /// - Parameter contentHash: The hash of the contents that are in use.
    public init(contentHash: Int) { self.contentHash = contentHash }

    /// Records a check, and returns true if the files are to be loaded now.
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

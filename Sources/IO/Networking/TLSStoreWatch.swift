internal import Model
internal import Ports

/// The state machine that decides when one TLS context loads its key store and trust store again.
///
/// Changed files are loaded when they have stayed the same for two checks. The delay skips a file that is half written,
/// and a new key whose certificate has not been written yet.
struct TLSStoreWatch: Sendable {
    /// The number of checks after which rejected files are loaded again. A certificate can become valid in the
    /// meantime, and otherwise the repeated rejection keeps the finding of the health model.
    private static let checksPerRejection = 10

    let report: @Sendable (TLSReloadResult) -> Void
    /// The latest settings that the context should use, even if the context has rejected their files.
    private(set) var settings: TLSSettings
    /// The result of reading the files at the last check: a hash of their contents, or the failure.
    private var contents: Result<Int, TLSError>
    private var isLoadPending = false
    /// The number of checks since the last load was rejected, or nil if it was not rejected.
    private var checksSinceRejection: Int?

    init(
        _ settings: TLSSettings, content: Int, report: @escaping @Sendable (TLSReloadResult) -> Void
    ) {
        (self.settings, contents, self.report) = (settings, .success(content), report)
    }

    /// Returns true if the files are to be loaded now.
    mutating func filesRead(_ next: Result<Int, TLSError>) -> Bool {
        guard next == contents else {
            (contents, isLoadPending) = (next, true)
            return false
        }
        guard !isLoadPending else {
            isLoadPending = false
            return true
        }
        checksSinceRejection = checksSinceRejection.map { ($0 + 1) % Self.checksPerRejection }
        return checksSinceRejection == 0
    }

    mutating func loadAttempted(_ settings: TLSSettings, _ result: TLSReloadResult) {
        self.settings = settings
        checksSinceRejection = if case .rejected = result { 0 } else { nil }
    }
}

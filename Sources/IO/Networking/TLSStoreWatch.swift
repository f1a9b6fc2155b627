internal import Model
internal import Ports

/// The state machine that decides when one TLS context loads its key store and trust store again.
///
/// Changed files are loaded when they have stayed the same for two checks. The delay skips a file that is half written,
/// and a new key whose certificate has not been written yet.
struct TLSStoreWatch: Sendable {
    enum Action: Hashable {
        case load
        case repeatRejection(TLSError)
    }

    /// The number of checks after which a rejection is reported again, so that the health model keeps its finding.
    private static let checksPerRejection = 10

    let report: @Sendable (TLSReloadResult) -> Void
    /// The latest settings that the context should use, even if the context has rejected their files.
    private(set) var settings: TLSSettings
    /// The result of reading the files at the last check: a hash of their contents, or the failure.
    private var contents: Result<Int, TLSError>
    private var isLoadPending = false
    private var rejection: (error: TLSError, checks: Int)?

    init(_ settings: TLSSettings, content: Int, report: @escaping @Sendable (TLSReloadResult) -> Void) {
        (self.settings, contents, self.report) = (settings, .success(content), report)
    }

    mutating func filesRead(_ next: Result<Int, TLSError>) -> Action? {
        guard next == contents else {
            (contents, isLoadPending) = (next, true)
            return nil
        }
        guard !isLoadPending else {
            isLoadPending = false
            return .load
        }
        guard let (error, checks) = rejection else { return nil }
        rejection?.checks = (checks + 1) % Self.checksPerRejection
        return rejection?.checks == 0 ? .repeatRejection(error) : nil
    }

    mutating func loadAttempted(_ settings: TLSSettings, _ result: TLSReloadResult) {
        self.settings = settings
        rejection = if case .rejected(let error) = result { (error, 0) } else { nil }
    }
}

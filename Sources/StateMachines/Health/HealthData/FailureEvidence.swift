/// The classification of a failed connection or request by what the failure shows about the server
/// (docs/design/health.md).
///
/// The classification is based on the error text, because nodes report their failures as text.
package enum FailureEvidence: Hashable, Sendable {
    /// No response arrived in time. The server may still be working, because the delay may come from the network or
    /// from the process that sent the request.
    case timeout
    /// The network or the server's machine has reported that no process listens at the address.
    case serverAbsent
    /// The connection or the request failed for a reason other than a timeout or an absent server, such as a TLS error
    /// or a missing permission.
    case other

    private static let timeoutTexts = ["timed out", "no response"]
    private static let absenceTexts = ["refused", "No route to host", "Name or service not known"]

    package init(_ reason: String) {
        self =
            if Self.timeoutTexts.contains(where: { reason.contains($0) }) {
                .timeout
            } else if Self.absenceTexts.contains(where: { reason.contains($0) }) {
                .serverAbsent
            } else {
                .other
            }
    }
}

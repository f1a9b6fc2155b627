internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// Renews the tickets in the ticket caches that clients use, like the refresh thread of Kafka's `KerberosLogin`. A
/// ticket cannot be renewed after it has expired, so renewal cannot wait for the next authentication.
final class TicketRenewer: Sendable {
    /// The maximum number of ticket caches. Each has one thread.
    private static let cachesMax = 64
    /// The bounds of the interval between checks. Another process may replace the ticket at any time.
    private static let intervalRange = Duration.seconds(1)...Duration.seconds(60)

    private let caches = Mutex<Set<String?>>([])
    private let warn: @Sendable (String) -> Void

    init(warn: @escaping @Sendable (String) -> Void) { self.warn = warn }

    /// Starts to renew the login's ticket cache, unless it is already being renewed. Renewal ends when this object is
    /// released.
    func register(_ login: KerberosLogin) {
        let (isNew, count) = caches.withLock { ($0.insert(login.ticketCache).inserted, $0.count) }
        guard isNew else { return }
        guard count <= Self.cachesMax else {
            return warn("At most \(Self.cachesMax) Kerberos ticket caches are renewed.")
        }
        do throws(Errno) {
            try SystemThread(name: "kerberos-renew") { [weak self] in
                while let delay = self?.renew(login) { SystemThread.sleep(for: delay) }
            }.detach()
        } catch {
            caches.withLock { _ = $0.remove(login.ticketCache) }
            warn("The thread that renews Kerberos tickets cannot start: \(error)")
        }
    }

    /// Renews the ticket if that is due, and returns the time until the next check.
    private func renew(_ login: KerberosLogin) -> Duration {
        let range = Self.intervalRange
        do throws(LoginError) {
            let delay = try KerberosContext().renewTicket(of: login)
            return min(max(delay, range.lowerBound), range.upperBound)
        } catch {
            warn("The Kerberos ticket cannot be renewed. \(error). If it has expired, run kinit.")
            return range.upperBound
        }
    }
}

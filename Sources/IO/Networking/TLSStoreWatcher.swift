internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// The thread that loads renewed key stores and trust stores for all watched TLS contexts of the process. The thread
/// ends when no watched context is left.
///
/// The thread detects a renewal by comparing the contents of the files. Watching the files themselves would not be
/// enough, because Kubernetes replaces a mounted secret by switching a symbolic link to a parent directory.
final class TLSStoreWatcher: Sendable {
    static let shared = TLSStoreWatcher()

    private struct Entry: Sendable {
        weak var context: OpenSSLContext?
    }

    /// The TLS contexts whose key stores and trust stores are watched. The watcher thread runs only while this list is
    /// not empty.
    private let entries = Mutex<[Entry]>([])

    func add(_ context: OpenSSLContext) throws(Errno) {
        try entries.withLock { entries throws(Errno) in
            if entries.isEmpty { try SystemThread(name: "tls-watcher") { self.run() }.detach() }
            entries.append(Entry(context: context))
        }
    }

    /// Reads the key store and the trust store that `settings` names.
    ///
    /// If the files are invalid, this method falls back to stores that were loaded earlier. It takes these stores from
    /// a TLS context in this process that has the same settings. The process can thus keep creating clients, for
    /// example for a Connect task. The fallback reports no error, because the existing context already reports the
    /// invalid files.
    func latestValidSnapshot(of settings: TLSSettings) throws(TLSError) -> TLSConfigSnapshot {
        do { return try TLSConfigSnapshot(settings) } catch {
            let inUse = entries.withLock { $0 }.compactMap { $0.context?.loaded }
            guard let snapshot = inUse.first(where: { $0.settings == settings.allowingNameChanges })
            else { throw error }
            return snapshot
        }
    }

    private func run() {
        while true {
            SystemThread.sleep(for: RenewalWatch.checkInterval)
            let watched = entries.withLock { entries in
                entries.removeAll { $0.context == nil }
                return entries
            }
            guard !watched.isEmpty else { return }
            for entry in watched { entry.context?.loadRenewedStores() }
        }
    }
}

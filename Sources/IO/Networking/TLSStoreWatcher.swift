internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// The thread that loads renewed key stores and trust stores for all watched TLS contexts of the process.
///
/// The thread compares the contents of the files, because Kubernetes replaces a mounted secret by switching a symbolic
/// link further up the path. The thread ends when no watched context is left.
final class TLSStoreWatcher: Sendable {
    static let shared = TLSStoreWatcher()
    private static let interval = Duration.seconds(2)

    private struct Entry: Sendable {
        weak var context: OpenSSLContext?
    }

    /// The watched contexts. The thread is running exactly while this list is not empty.
    private let entries = Mutex<[Entry]>([])

    func add(_ context: OpenSSLContext) throws(Errno) {
        try entries.withLock { entries throws(Errno) in
            if entries.isEmpty { try SystemThread(name: "tls-watcher") { self.run() }.detach() }
            entries.append(Entry(context: context))
        }
    }

    private func run() {
        while true {
            SystemThread.sleep(for: Self.interval)
            let watched = entries.withLock { entries in
                entries.removeAll { $0.context == nil }
                return entries
            }
            guard !watched.isEmpty else { return }
            for entry in watched { entry.context?.loadRenewedStores() }
        }
    }
}

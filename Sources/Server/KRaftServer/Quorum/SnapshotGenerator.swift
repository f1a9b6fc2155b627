package import Metadata
package import Model
package import Ports

/// The storage for metadata snapshots. Used only on the metadata loop.
package protocol SnapshotStore: AnyObject {
    /// The end offset of the newest snapshot, or zero if there is no snapshot.
    var newestSnapshotEnd: Offset { get }

    /// The size in bytes of the committed metadata log after the newest snapshot.
    var bytesSinceSnapshot: Int64 { get }

    /// Writes a snapshot of `image` on a background thread. The snapshot includes the image's last offset.
    ///
    /// - Parameter completion: Runs on the loop. Receives false if the write failed.
    func writeSnapshot(of image: MetadataImage, completion: @escaping (Bool) -> Void)
}

/// The scheduler of metadata snapshots (KIP-630), like Kafka's `SnapshotGenerator`. It takes a snapshot when enough
/// bytes or time have accumulated since the last one. Every broker and controller runs its own, on the metadata loop.
///
/// An image is an immutable value, so capturing it is free. The disk thread converts it to records.
package final class SnapshotGenerator {
    /// The interval at which the generator checks whether a snapshot is due. A snapshot can be late by up to this
    /// interval.
    static let checkInterval = Duration.seconds(1)
    /// The backoff after a snapshot could not be written.
    static let retryBackoff = Duration.seconds(60)

    private let loop: any EventLoop
    private let bytesMax: Int64
    private let interval: Duration?
    private weak var store: (any SnapshotStore)?
    private let image: () -> MetadataImage?
    private var lastTaken: Instant
    private var earliest: Instant
    private var isWriting = false
    private var isStopped = false

    /// - Parameters:
    ///   - bytesMax: `metadata.log.max.record.bytes.between.snapshots`
    ///   - interval: `metadata.log.max.snapshot.interval.ms`, or nil to disable time-based snapshots.
    ///   - image: Returns the committed image, or nil at a point where a snapshot is not allowed.
    package init(
        loop: any EventLoop, store: any SnapshotStore, bytesMax: Int64, interval: Duration?,
        image: @escaping () -> MetadataImage?
    ) {
        self.loop = loop
        self.store = store
        self.bytesMax = bytesMax
        self.interval = interval
        self.image = image
        lastTaken = loop.now
        earliest = loop.now
    }

    package func start() { arm() }
    package func stop() { isStopped = true }

    private func arm() {
        loop.scheduleTimer(at: loop.now + Self.checkInterval) { [weak self] in
            guard let self, !isStopped else { return }
            check()
            arm()
        }
    }

    private func check() {
        guard !isWriting, loop.now >= earliest else { return }
        guard let store, let image = image() else { return }
        guard image.position.lastOffset.next > store.newestSnapshotEnd else { return }
        let isLate = interval.map { loop.now - lastTaken >= $0 } ?? false
        guard isLate || store.bytesSinceSnapshot >= bytesMax else { return }
        isWriting = true
        store.writeSnapshot(of: image) { [weak self] isWritten in self?.handleWriteResult(isWritten)
        }
    }

    private func handleWriteResult(_ isWritten: Bool) {
        isWriting = false
        if isWritten {
            lastTaken = loop.now
        } else {
            earliest = loop.now + Self.retryBackoff
        }
    }
}

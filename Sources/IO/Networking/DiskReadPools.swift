internal import Bytes
internal import Platform
internal import Ports
internal import Synchronization

/// Thread pools for reads that may block on disk I/O. Each device has its own pool, so a stalled device delays only the
/// connections that read from it. A connection has at most one read in flight, which bounds each pool's queue.
final class DiskReadPools: Sendable {
    private static let threadsPerDevice = 4

    /// The pools by device ID. The nil key is for files that have no device ID.
    private let pools = Mutex<[UInt64?: WorkerPool]>([:])

    /// Runs `read` on a thread of the device's pool and calls `completion` with the result on the same thread.
    func run(
        device: UInt64?, _ read: @escaping @Sendable () throws(FileError) -> SharedBytes,
        _ completion: @escaping @Sendable (Result<SharedBytes, FileError>) -> Void
    ) {
        let pool = pools.withLock { pools in
            if let pool = pools[device] { return pool }
            let pool = WorkerPool(name: "disk-reads", threadsMax: Self.threadsPerDevice)
            pools[device] = pool
            return pool
        }
        pool.run {
            do throws(FileError) {
                completion(.success(try read()))
            } catch {
                completion(.failure(error))
            }
        }
    }
}

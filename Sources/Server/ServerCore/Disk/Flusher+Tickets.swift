public import LogStorage
public import Ports

extension Flusher {
    /// Syncs the files listed in the flush requests `tickets` and then their parent directories. Calls `completion` on
    /// `loop` with the first error.
    public func sync(
        _ tickets: [FlushRequest], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        let files = tickets.flatMap(\.files)
        var seen: Set<SyncPath> = []
        let paths = tickets.flatMap(\.paths).filter { seen.insert($0).inserted }
        sync(files, paths: paths, on: loop, completion: completion)
    }
}

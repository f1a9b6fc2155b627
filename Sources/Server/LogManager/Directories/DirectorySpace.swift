internal import Model
package import Ports
internal import ServerCore

/// The total and usable space of a log directory's file system, in bytes, or -1 if unknown.
package struct DirectorySpace: Sendable, Equatable {
    static let unknown = DirectorySpace(total: -1, usable: -1)

    package let total: Int64
    package let usable: Int64
}

/// Measures the space of log directories, each on its own background thread. A directory that times out is reported as
/// unknown. The result is delivered on the calling loop.
package enum DiskSpaceQuery {
    static let timeout = Duration.seconds(2)

    package static func run(
        of directories: [LogDirectoryHandle], on loop: any EventLoop, _ fileSystem: any FileSystem,
        finish: @escaping ([DirectorySpace]) -> Void
    ) {
        var isDone = false
        var known = Array(repeating: DirectorySpace.unknown, count: directories.count)
        let gather = ResultCollector<DirectorySpace>(count: directories.count) { _ in
            guard !isDone else { return }
            isDone = true
            finish(known)
        }
        let take = LoopBound(
            { (index: Int, space: DirectorySpace) in
                known[index] = space
                gather.record(index, space)
            }, on: loop)
        for (index, directory) in directories.enumerated() {
            guard !directory.isOffline else {
                take.run { $0(index, .unknown) }
                continue
            }
            directory.background.perform {
                let space = measure(directory.path, fileSystem)
                take.post { $0(index, space) }
            }
        }
        loop.scheduleTimer(at: loop.now + timeout) {
            guard !isDone else { return }
            isDone = true
            finish(known)
        }
    }

    private static func measure(_ path: String, _ fileSystem: any FileSystem) -> DirectorySpace {
        do throws(FileError) {
            return DirectorySpace(
                total: try fileSystem.totalBytes(at: path),
                usable: try fileSystem.freeBytes(at: path))
        } catch {
            // The next write to this disk detects the failure.
            return .unknown
        }
    }
}

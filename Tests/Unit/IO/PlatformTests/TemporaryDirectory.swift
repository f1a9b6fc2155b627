import Ports

@testable import Platform

/// A temporary directory for one test, removed on deallocation.
final class TemporaryDirectory {
    let path: String
    let files = LinuxFileSystem()

    init() {
        path = TestSystemCalls.makeTemporaryDirectory()
    }

    deinit { try? files.removeTree(path) }

    func path(_ name: String) -> String { "\(path)/\(name)" }
}

import Glibc
import Ports
import Testing

@testable import Platform

@Suite("Canonical paths")
struct CanonicalPathTests {
    let directory = TemporaryDirectory()

    @Test func `a link to a missing file has no canonical path`() throws {
        let link = directory.path("link")
        try #require(unsafe symlink(directory.path("missing"), link) == 0)
        #expect(throws: FileError.self) { try directory.files.canonicalPath(link) }
    }

    @Test func `a directory has a canonical path while another thread creates it`() throws {
        let (files, root) = (directory.files, try directory.files.canonicalPath(directory.path("")))
        let paths = (0..<500).map { "\(root)/\($0)" }
        let results = BlockingTestQueue<Int32>()
        try SystemThread(name: "creator") {
            for path in paths { results.put(unsafe mkdir(path, 0o700)) }
        }.detach()
        for path in paths {
            var attempts = 0
            repeat {
                try #require(try files.canonicalPath(path) == path)
                attempts += 1
            } while !files.exists(path) && attempts < 1000
        }
        #expect(try results.take(paths.count).allSatisfy { $0 == 0 })
    }
}

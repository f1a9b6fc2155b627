import Testing

/// Every application reaches the cluster through one client layer, so that a fix applies to all of them
/// (docs/design/client.md).
@Suite("One client layer")
struct ClientLayerTests {
    /// Returns the names of the files outside the server whose code contains `text`.
    private func files(with text: String) -> [String] {
        SourceTree.shared.sources.filter { $0.layer != .server && !$0.lines(with: text).isEmpty }
            .map(\.name).sorted()
    }

    @Test func `only the four loop clients create a driver`() {
        let owners = ["LoopAdmin", "LoopConsumer", "LoopProducer", "LoopShareConsumer"]
        #expect(files(with: "ClientDriver(") == owners.map { $0 + ".swift" })
    }

    @Test(arguments: [
        ("ClientStateMachine(", "ClientDriver.swift"),
        ("CreateTopicsRequest(", "LoopAdmin.swift"),
        (" JoinGroupRequest(", "ClassicGroupMessages.swift"),
        (" SyncGroupRequest(", "ClassicGroupMessages.swift"),
    ])
    func `only one file of the client layer calls each of these initializers`(
        initializer: String, file: String
    ) {
        #expect(files(with: initializer) == [file])
    }
}

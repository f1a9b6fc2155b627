import Configuration
import Testing
import TextFormats

@Suite("Configuration documentation and examples")
struct ConfigurationDocumentationTests {
    private let tree = SourceTree.shared

    @Test func `the configuration reference matches the settings table`() {
        if SourceTree.isRegenerating {
            #expect(tree.write(ConfigurationPage.path, ConfigurationPage.text))
        } else {
            #expect(
                tree.text(ConfigurationPage.path) == ConfigurationPage.text,
                "run MARTLET_REGENERATE=1 make test ONLY=ArchitectureTests")
        }
    }

    @Test func `every example cluster configuration parses without warnings`() throws {
        let files = tree.files.filter {
            $0.path.hasPrefix("cluster-configs/") && $0.path.hasSuffix(".properties")
        }
        #expect(files.count == 11)
        for file in files {
            let properties = try Properties(parsing: file.lines.joined(separator: "\n"))
            do {
                let node = try NodeConfiguration.parse(properties, hostName: "localhost")
                #expect(node.warnings.isEmpty, "\(file.path): \(node.warnings)")
            } catch {
                Issue.record("\(file.path): \(error)")
            }
        }
    }
}

@Suite("Generated documentation")
struct GeneratedDocumentationTests {
    private let tree = SourceTree.shared

    private func compare(_ path: String, _ text: String) {
        if SourceTree.isRegenerating {
            #expect(tree.write(path, text))
        } else {
            #expect(
                tree.text(path) == text,
                "run MARTLET_REGENERATE=1 make test ONLY=ArchitectureTests")
        }
    }

    @Test func `the tools reference is up to date`() { compare(ToolsPage.path, ToolsPage.text) }

    @Test func `the reference of Connect's settings is up to date`() {
        compare(ConnectSettingsPage.path, ConnectSettingsPage.text)
    }

    @Test func `the protocol reference matches the API and error tables`() {
        compare(ProtocolPage.path, ProtocolPage.text)
    }
}

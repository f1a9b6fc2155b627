import TestSupport
import Testing

@testable import NodeTools
@testable import ToolKit
@testable import Tools

@Suite("Generated manual pages and shell completions")
struct ReferenceTests {
    private let page = ToolDescription(
        name: "fly", summary: "Fly away.", synopsis: "(up | down FAR | land)",
        flags: [
            Flag(
                "speed", .value("km/h"), "How fast.", letter: "s", aliases: ["pace"],
                isRequired: true),
            Flag("zookeeper", .removed(replacement: "wings"), ""),
        ], scripts: ["kafka-fly.sh"])

    @Test func `a tool's description lists its subcommands and omits removed options`() {
        #expect(page.subcommands == ["up", "down", "land"])
        #expect(page.shownFlags.map(\.name) == ["speed"])
    }

    @Test func `the script names include Kafka's scripts but no Martlet-only tools`() {
        #expect(ReferenceCommand.names.contains("kafka-topics.sh"))
        #expect(ReferenceCommand.names.contains("kafka-server-start.sh"))
        // The `verify` tool replaces this script.
        #expect(ReferenceCommand.names.contains("kafka-replica-verification.sh"))
        for name in ["kafka-up.sh", "kafka-doctor.sh", "kafka-verify.sh", "kafka-reference.sh"] {
            #expect(!ReferenceCommand.names.contains(name))
        }
    }

    @Test func `completion scripts are generated for bash, zsh and fish`() {
        let bash = ShellCompletion.bash.script([page])
        #expect(bash.contains("    fly) words=\"up down land --speed -s\" ;;\n"))
        #expect(bash.contains("complete -F _martlet martlet kafka-fly.sh\n"))
        let zsh = ShellCompletion.zsh.script([page])
        #expect(zsh.hasPrefix("#compdef martlet kafka-fly.sh\n"))
        #expect(zsh.contains("    fly) known=\"up down land --speed -s\" ;;\n"))
        let fish = ShellCompletion.fish.script([page])
        #expect(fish.contains("-a fly -d 'Fly away.'\n"))
        #expect(
            fish.contains("complete -c kafka-fly.sh -l speed -s s -r -d 'Required. How fast.'\n"))
    }

    @Test func `a tool's description is rendered as a man page`() {
        let text = ManualPage.text(page)
        #expect(text.hasPrefix(".TH MARTLET\\-FLY 1 "))
        #expect(text.contains(".TP\n.B \\-s, \\-\\-speed <km/h>\nRequired. How fast.\n"))
        #expect(text.contains("Deprecated names: \\-\\-pace.\n"))
        #expect(!text.contains("zookeeper"))
        #expect(ManualPage.escaped(".a\\b") == "\\&.a\\eb")
        #expect(ManualPage.overview([page]).contains(".BR martlet\\-fly (1)\nFly away.\n"))
    }
}

@Suite("The server-start tool")
struct ServerStartTests {
    @Test
    func `server-start runs a node in the foreground unless daemon, help or version is given`() {
        #expect(ServerStartCommand.isForeground(["a.properties", "--override", "a=daemon"]))
        for word in ["-daemon", "--daemon", "--help", "--version"] {
            #expect(!ServerStartCommand.isForeground([word, "a.properties"]))
        }
    }

    @Test func `server-start --daemon uses the same log output directory as Kafka's script`() {
        func directory(_ environment: [String: String]) -> String {
            ServerStartCommand.logDirectory("/opt/kafka/bin/martlet", environment: environment)
        }
        #expect(directory([:]) == "/opt/kafka/logs")
        #expect(directory(["LOG_DIR": "/var/log/kafka"]) == "/var/log/kafka")
    }
}

@Suite("The server-stop tool")
struct ServerStopTests {
    @Test(
        arguments: [
            (["martlet", "server-start", "a.properties"], "a.properties"),
            (["/x/martlet", "server-start", "-daemon", "a", "--override", "b=c"], "a"),
            (["/opt/kafka/bin/kafka-server-start.sh", "/etc/a"], "/etc/a"),
            (["martlet", "server-stop", "a"], nil), (["vi", "server-start", "a"], nil),
            (["bash", "-c", "martlet server-start a"], nil), ([], nil),
        ] as [([String], String?)])
    func `server-stop finds the configuration file in a node's command line`(
        _ words: [String], _ file: String?
    ) {
        #expect(ServerStopCommand.configurationPath(words) == file)
    }
}

import Configuration
import Model
import Testing
import TextFormats

@Suite("JAAS configuration file")
struct JAASConfigFileTests {
    private let file = """
        // As Kafka's own documentation has it.
        KafkaServer {
          org.apache.kafka.common.security.plain.PlainLoginModule required
            username="node" password="a;b}\\"c"
            user_ann="secret"; /* another; */
          org.apache.kafka.common.security.scram.ScramLoginModule required username="n" password="p";
        };
        inside.KafkaServer {
          org.apache.kafka.common.security.plain.PlainLoginModule required username="in" password="i";
        };
        Client { com.sun.Krb5LoginModule required; };
        """

    @Test func `a JAAS file configures the listeners that have no sasl.jaas.config`() throws {
        var properties = try Properties(
            parsing: """
                listeners=OUTSIDE://:9092, INSIDE://:9093,CONTROLLER://:9094
                controller.listener.names=CONTROLLER
                listener.name.controller.plain.sasl.jaas.config=mine
                """)
        properties.applyJAASConfig(from: try JAASConfigFile(parsing: file))
        func options(_ listener: String, _ mechanism: String) throws -> [Identifier: String]? {
            let text = properties["listener.name.\(listener).\(mechanism).sasl.jaas.config"]
            return try text.map { try LoginModule(parsing: $0).options }
        }
        #expect(
            try options("outside", "plain")
                == ["username": "node", "password": "a;b}\"c", "user_ann": "secret"])
        #expect(try options("outside", "scram-sha-512")?["username"] == "n")
        #expect(try options("inside", "plain") == ["username": "in", "password": "i"])
        #expect(try options("inside", "scram-sha-256") == nil)
        #expect(properties["listener.name.controller.plain.sasl.jaas.config"] == "mine")
    }

    @Test(arguments: ["\n", "KafkaServer {\n};"])
    func `a JAAS file may have no login modules`(text: String) throws {
        #expect(try JAASConfigFile(parsing: text).modules(inSection: "KafkaServer").isEmpty)
    }

    @Test(arguments: ["KafkaServer {", "a=b", "KafkaServer { Plain required }"])
    func `a JAAS file with a malformed section is rejected`(text: String) {
        #expect(throws: JAASConfigFile.ParseError.self) { try JAASConfigFile(parsing: text) }
    }
}

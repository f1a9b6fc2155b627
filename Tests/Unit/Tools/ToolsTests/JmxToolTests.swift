import Bytes
import Model
import Ports
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime
@testable import ClientTools
@testable import NodeTools
@testable import Telemetry
@testable import ToolKit

@Suite("Mapping of metrics to Kafka MBeans")
struct JmxTests {
    static func page(_ text: String, at seconds: Int64 = 0) -> MetricsScrape {
        MetricsScrape(
            lines: MetricLine.all(in: text), instant: Instant.zero + .seconds(seconds),
            wallTime: Timestamp(1_000_000 + seconds * 1_000))
    }

    static func beans(_ text: String) -> [String: [String: String]] {
        var history = RateHistory()
        return named(MBeanSnapshot(page(text), &history))
    }

    static func named(_ beans: MBeanSnapshot) -> [String: [String: String]] {
        Dictionary(uniqueKeysWithValues: beans.attributes.map { ("\($0)", $1) })
    }

    @Test func `metrics map to Kafka's MBean names and attributes`() {
        let found = Self.beans(
            """
            # TYPE kafka_server_replicamanager_underreplicatedpartitions gauge
            kafka_server_replicamanager_underreplicatedpartitions 3
            kafka_log_log_size{topic="a.b",partition="0"} 989
            kafka_log_logmanager_remaininglogstorecover{dir="/var/lib/a,b"} 0
            kafka_server_kafkaserver_clusterid{clusterId="9Ykl"} 1
            kafka_server_raftmetrics{current_state="leader"} 1
            kafka_server_raftmetrics_current_leader 2
            kafka_server_groupcoordinatormetrics_group_count{protocol="streams"} 4
            kafka_server_sharegroupmetrics_partitionloadtimems_max 12.5
            martlet_share_states 7
            """)
        #expect(
            found == [
                "kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions": ["Value": "3"],
                "kafka.log:type=Log,name=Size,topic=a.b,partition=0": ["Value": "989"],
                "kafka.log:type=LogManager,name=remainingLogsToRecover,dir=\"/var/lib/a,b\"": [
                    "Value": "0"
                ],
                "kafka.server:type=KafkaServer,name=ClusterId": ["Value": "9Ykl"],
                "kafka.server:type=raft-metrics": [
                    "current-state": "leader", "current-leader": "2",
                ],
                "kafka.server:type=group-coordinator-metrics,protocol=streams": [
                    "group-count": "4"
                ],
                "kafka.server:type=ShareGroupMetrics,name=PartitionLoadTimeMs": ["Max": "12.5"],
            ])
    }

    @Test func `per-topic meters are summed into an all-topics MBean, as in Kafka`() throws {
        let found = Self.beans(
            """
            kafka_server_brokertopicmetrics_messagesin_total{topic="a"} 4
            kafka_server_brokertopicmetrics_messagesin_total{topic="b"} 100
            process_start_time_seconds 948
            """)
        let name = "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec"
        #expect(found.count == 3)
        #expect(found["\(name),topic=b"]?["Count"] == "100")
        #expect(
            found[name] == [
                "Count": "104", "EventType": "messages", "RateUnit": "SECONDS", "MeanRate": "2.0",
            ])
    }

    @Test func `timer MBeans have percentile and mean attributes`() {
        let found = Self.beans(
            """
            kafka_log_logflushstats_logflushrateandtimems{quantile="0.5"} 2.5
            kafka_log_logflushstats_logflushrateandtimems{quantile="0.999"} 20
            kafka_log_logflushstats_logflushrateandtimems_sum 40
            kafka_log_logflushstats_logflushrateandtimems_count 4
            kafka_network_requestmetrics_totaltimems{request="Fetch",quantile="0.99"} 7
            kafka_network_requestmetrics_totaltimems_sum{request="Fetch"} 0.0
            kafka_network_requestmetrics_totaltimems_count{request="Fetch"} 0
            """)
        #expect(
            found == [
                "kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs": [
                    "50thPercentile": "2.5", "999thPercentile": "20.0", "Mean": "10.0",
                    "Count": "4", "EventType": "calls", "RateUnit": "SECONDS",
                    "LatencyUnit": "MILLISECONDS",
                ],
                "kafka.network:type=RequestMetrics,name=TotalTimeMs,request=Fetch": [
                    "99thPercentile": "7.0", "Mean": "0.0", "Count": "0",
                ],
            ])
    }

    @Test func `the jmx tool computes meter rates from the samples taken so far`() throws {
        var history = RateHistory()
        func rates(_ count: Int, at seconds: Int64) -> [String?] {
            let text = "kafka_server_replicamanager_isrshrinks_total \(count)"
            let found = Self.named(MBeanSnapshot(Self.page(text, at: seconds), &history))
            let bean = found["kafka.server:type=ReplicaManager,name=IsrShrinksPerSec"]
            return ["OneMinuteRate", "FiveMinuteRate"].map { bean?[$0] }
        }
        #expect(rates(10, at: 0) == [nil, nil])
        #expect(rates(16, at: 2) == ["3.0", "3.0"])
        // The one-minute rate uses only the samples from the last 60 of the 62 seconds.
        #expect(rates(16, at: 62) == ["0.0", "0.0967741935483871"])
    }

    @Test func `the jmx tool keeps 15 minutes of rate history in a bounded number of samples`() {
        var history = RateHistory()
        let bean = MBeanName("d", [])
        for second in 0..<4_000 {
            history.add([bean: Double(second)], at: Instant.zero + .seconds(Int64(second)))
        }
        #expect(history.count < 250)
        #expect(history.rate(of: bean, over: .seconds(900)) == 1)
        #expect(history.rate(of: bean, over: .seconds(60)) == 1)
    }

    /// The name prefixes of metrics with no matching MBean attribute: those for which Kafka exposes moving averages
    /// instead, second names of other metrics, and the metrics of kafka_exporter.
    private static let withoutBean = [
        "kafka_server_sharecoordinatormetrics_write_latency_ms",
        "kafka_server_kafkarequesthandlerpool_", "kafka_server_raftmetrics_current_state",
        "kafka_server_socket_server_metrics_", "kafka_broker", "kafka_topic_",
        "kafka_consumergroup_",
    ]

    @Test
    func `every metric with the kafka_ prefix maps to an MBean unless it is explicitly exempt`() {
        for metric in MetricCatalog.all where metric.name.hasPrefix("kafka_") {
            let value: MetricSample.Value
            switch metric.kind {
            case .counter, .gauge, .maximum: value = .integer(1)
            case .summary(let scale): value = .summary(HistogramSummary(), scale: scale)
            }
            let sample = MetricSample(metric, metric.labels.map { _ in "x" }, value)
            let text = String(decoding: PrometheusEncoder.render([sample]).array, as: UTF8.self)
            #expect(
                Self.beans(text).isEmpty == Self.withoutBean.contains(where: metric.name.hasPrefix),
                "\(metric.name) needs a row in BeanCatalogue")
        }
    }
}

@Suite("MBean names")
struct MBeanNameTests {
    static let bean = MBeanName(
        "kafka.log",
        [
            .init(key: "type", value: "Log"), .init(key: "name", value: "Size"),
            .init(key: "topic", value: "a"), .init(key: "partition", value: "12"),
        ])

    @Test(
        arguments: [
            ("kafka.log:type=Log,name=Size,topic=a,partition=12", true),
            ("kafka.log:partition=12,topic=a,name=Size,type=Log", true),
            ("kafka.log:type=Log,name=Size,topic=*,partition=?2", true),
            ("kafka.*:type=Log,*", true), ("*:*", true), ("k*a.l*g:*,name=S*e*", true),
            ("kafka.log:type=Log,name=Size", false), ("kafka.log:type=Log", false),
            ("kafka.log:type=Log,name=Size,topic=*,partition=?", false),
            ("kafka.server:*", false), ("kafka.log:type=log,*", false),
            ("kafka.log:type=Log,dir=*,*", false),
        ])
    func `MBean name patterns match as Java's ObjectName patterns do`(
        _ pattern: String, _ isMatch: Bool
    ) throws {
        #expect(try MBeanName(parsing: pattern).matches(Self.bean) == isMatch)
    }

    @Test func `a quoted value in an MBean name may contain commas`() throws {
        let name = try MBeanName(parsing: "d:dir=\"/a,b\\\"=\",name=x")
        #expect(name.properties.map(\.value) == ["\"/a,b\\\"=\"", "x"])
        #expect(name.description == "d:dir=\"/a,b\\\"=\",name=x")
        #expect(MBeanName.value("/a*") == "\"/a\\*\"")
        #expect(MBeanName.value("a.b-c_1") == "a.b-c_1")
    }

    @Test(arguments: ["kafka.log", "kafka.log:", "d:type", "d:=x", "d:a=", "d:a=1,a=2", "d:a=1,"])
    func `a malformed MBean name is rejected`(_ text: String) {
        #expect(throws: ToolFailure.self) { try MBeanName(parsing: text) }
    }
}

@Suite("The jmx tool")
struct MBeanReportTests {
    private static let text = """
        kafka_server_replicamanager_leadercount 3
        kafka_server_replicamanager_partitioncount 52
        """

    private func lines(_ words: String...) throws -> [String] {
        let report = try MBeanReport(Arguments(words, flags: JmxTool.flags))
        var history = RateHistory()
        let page = JmxTests.page(Self.text)
        let beans = MBeanSnapshot(page, &history)
        return try report.lines(report.keys(of: beans), beans, page.wallTime)
    }

    @Test func `the jmx tool prints each report format as Kafka's does`() throws {
        let name = "kafka.server:type=ReplicaManager,name="
        #expect(try lines() == ["1000000,3,52"])
        #expect(
            try lines("--report-format", "csv") == [
                "time,\"1000000\"", "\(name)LeaderCount:Value,\"3\"",
                "\(name)PartitionCount:Value,\"52\"",
            ])
        #expect(
            try lines("--report-format", "properties", "--object-name", "\(name)LeaderCount")
                == ["time=1000000", "\(name)LeaderCount:Value=3"])
        #expect(
            try lines(
                "--report-format", "tsv", "--attributes", "Count,Value", "--date-format", "mm:ss")[
                    0]
                == "time\t16:40")
        #expect(try lines("--attributes", "Count") == ["1000000"])
    }

    @Test func `the metrics address must be an HTTP URL with a port`() throws {
        #expect(try MetricsAddress("http://h:1").description == "http://h:1/metrics")
        #expect(try MetricsAddress("http://[::1]:9644/metrics").server.host == "::1")
        for text in [
            "service:jmx:rmi:///jndi/rmi://:9999/jmxrmi", "localhost:9999", "https://h:1",
            "http://h",
            "http://h:1/a b", "http://h:1/a\r\nX: y",
        ] {
            #expect(throws: ToolFailure.self) { try MetricsAddress(text) }
        }
    }

    @Test func `the metrics reader returns the HTTP body and retries only transport failures`()
        throws
    {
        let page = HTTPClientResponse(status: 200, body: SharedBytes(utf8: "abc"))
        #expect(try MetricsReader.page(of: .success(page)) == "abc")
        #expect(throws: MetricsReader.Failure.invalidResponse("the HTTP status is 404")) {
            try MetricsReader.page(of: .success(HTTPClientResponse(status: 404)))
        }
        #expect(throws: MetricsReader.Failure.unreachable("truncated")) {
            try MetricsReader.page(of: .failure(HTTPClientError(.failed, "truncated")))
        }
        #expect(throws: MetricsReader.Failure.invalidResponse("too large")) {
            try MetricsReader.page(of: .failure(HTTPClientError(.responseTooLarge, "too large")))
        }
    }
}

@Suite("Date patterns")
struct DatePatternTests {
    @Test(
        arguments: [
            ("yyyy-MM-dd HH:mm:ss:SSS", "2026-11-01 00:05:09:007"),
            ("yyyyMMdd-hh:mm:ss", "20261101-12:05:09"), ("yy/M/d k:K a", "26/11/1 24:0 AM"),
            ("EEE, d MMM yyyy", "Sun, 1 Nov 2026"), ("EEEE MMMM", "Sunday November"),
            ("D u F", "305 7 1"),
            ("yyyy-MM-dd'T'HH:mm:ssX 'o''clock' z Z", "2026-11-01T00:05:09Z o'clock UTC +0000"),
        ])
    func `a date pattern is rendered as Java's SimpleDateFormat renders it`(
        _ pattern: String, _ text: String
    ) throws {
        #expect(try DatePattern(pattern).render(Timestamp(1_793_491_509_007)) == text)
    }

    @Test func `without a date pattern, the format of Kafka's performance tools is used`() throws {
        let begin = Timestamp(1_793_491_509_007)
        let none: DatePattern? = nil
        #expect(none.render(begin) == "2026-11-01 00:05:09:007")
        let count = ShareConsumerPerfRun.ConsumedTotals(records: 1, bytes: 1)
        let line = ShareConsumerPerfRun.line(
            count, count, from: begin, to: begin + .seconds(2), try DatePattern("ss"))
        #expect(line.hasPrefix("09, 11, 0.0000, "))
    }

    @Test(arguments: ["XXXX", "yyyy 'of", "b"])
    func `an invalid or unsupported date pattern is rejected`(_ pattern: String) {
        #expect(throws: ToolFailure.self) { try DatePattern(pattern) }
    }
}

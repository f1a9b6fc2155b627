extension MetricCatalog {
    public static let messagesIn = MetricDefinition(
        "kafka_server_brokertopicmetrics_messagesin_total", .counter, labels: ["topic"],
        "Records that clients wrote.")
    public static let bytesIn = MetricDefinition(
        "kafka_server_brokertopicmetrics_bytesin_total", .counter, labels: ["topic"],
        "Bytes that clients wrote.")
    public static let bytesOut = MetricDefinition(
        "kafka_server_brokertopicmetrics_bytesout_total", .counter, labels: ["topic"],
        "Bytes that clients read.")
    public static let replicationBytesIn = MetricDefinition(
        "kafka_server_brokertopicmetrics_replicationbytesin_total", .counter,
        "Bytes fetched from leaders.")
    public static let replicationBytesOut = MetricDefinition(
        "kafka_server_brokertopicmetrics_replicationbytesout_total", .counter,
        "Bytes that followers fetched.")
    public static let produceRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_totalproducerequests_total", .counter, labels: ["topic"],
        "Partitions in produce requests.")
    public static let fetchRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_totalfetchrequests_total", .counter, labels: ["topic"],
        "Partitions in fetch requests.")
    public static let failedProduceRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_failedproducerequests_total", .counter, labels: ["topic"],
        "Partitions in produce requests that failed.")
    public static let failedFetchRequests = MetricDefinition(
        "kafka_server_brokertopicmetrics_failedfetchrequests_total", .counter, labels: ["topic"],
        "Partitions in fetch requests that failed with a server-side error.")
    public static let invalidMagic = MetricDefinition(
        "kafka_server_brokertopicmetrics_invalidmagicnumberrecords_total", .counter,
        "Batches rejected because of an invalid magic number.")
    public static let invalidCRC = MetricDefinition(
        "kafka_server_brokertopicmetrics_invalidmessagecrcrecords_total", .counter,
        "Batches rejected because of an invalid CRC.")
    public static let invalidOffsetOrSequence = MetricDefinition(
        "kafka_server_brokertopicmetrics_invalidoffsetorsequencerecords_total", .counter,
        "Batches rejected because of invalid offsets or sequence numbers.")

    static let topicsTable: [MetricDefinition] = [
        messagesIn, bytesIn, bytesOut, replicationBytesIn, replicationBytesOut,
        produceRequests, fetchRequests, failedProduceRequests, failedFetchRequests, invalidMagic,
        invalidCRC, invalidOffsetOrSequence,
    ]
}

extension Quickstart {
    static let deviceQuickstarts: [Quickstart] = [
        Quickstart(
            "fleet_mgmt_description", key: "vehicle_id",
            .record(
                "fleet_mgmt.fleet_mgmt_description",
                [
                    "vehicle_id": vehicleID, "driver_name": .fullName,
                    "license_plate": .matching(#"[A-Z]{3}-\d{4}"#),
                ])),
        Quickstart(
            "fleet_mgmt_location", key: "vehicle_id",
            .record(
                "fleet_mgmt.fleet_mgmt_location",
                [
                    "vehicle_id": vehicleID,
                    "location": .record(
                        "location", ["latitude": .double(48..<49), "longitude": .double(11..<12)]),
                    "ts": .risingTimestamp,
                ])),
        Quickstart(
            "fleet_mgmt_sensors", key: "vehicle_id",
            .record(
                "fleet_mgmt.fleet_mgmt_sensors",
                [
                    "vehicle_id": vehicleID, "engine_temperature": .int(160..<260),
                    "average_rpm": .int(900..<5_500),
                ])),
        Quickstart(
            "device_information", key: "device_ip",
            .record(
                "device_information.device_information",
                [
                    "device_ip": .ipAddress, "mac_address": .matching("00-00-5E-00-53-[0-9A-F]{2}"),
                    "owner": .fullName,
                ])),
        Quickstart(
            "siem_logs", key: "hostname",
            .record(
                "siem_logs.siem_logs",
                [
                    "hostname": .ipAddress, "action": .oneOf("allow", "deny"),
                    "l4": .oneOf("tcp", "udp"),
                    "access_group": .oneOf("admins", "guests", "servers", "staff"),
                    "source": .record("source", ["ip": .ipAddress, "port": .int(32_768..<61_000)]),
                    "destination": .record(
                        "destination", ["ip": .ipAddress, "port": .int(1..<1_024)]),
                ])),
        Quickstart(
            "syslog_logs", key: "host",
            .record(
                "syslogs.syslog_logs",
                [
                    "name": lowercaseWord, "type": .oneOf("RFC3164", "RFC5424"),
                    "message": logMessage, "host": .ipAddress,
                    "version": .oneOf("1"), "tag": .oneOf("kernel", "service"),
                    "level": .int(0..<192),
                    "facility": .oneOf("auth", "cron", "daemon", "mail"), "severity": .int(0..<8),
                    "appName": .oneOf("backup", "gateway", "scheduler"),
                    "remoteAddress": .ipAddress,
                    "rawMessage": logMessage, "processId": .matching(#"[1-9]\d{3}"#),
                    "messageId": .matching(#"[1-9]\d\d"#),
                    "deviceVendor": lowercaseWord, "deviceProduct": lowercaseWord,
                    "deviceVersion": .matching(#"[1-4]\.\d"#),
                    "ts": .counter("long", from: AnnotatedAvroType.firstMillisecond, step: 250),
                ])),
    ]

    private static let vehicleID = AnnotatedAvroType.int(1_000..<1_200)
    private static let lowercaseWord = AnnotatedAvroType.matching("[a-z]{6}")
    private static let logMessage = AnnotatedAvroType.matching(
        "(connection|job|session) (started|finished|failed)")
}

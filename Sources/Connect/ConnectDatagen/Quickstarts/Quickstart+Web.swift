internal import TextFormats

extension Quickstart {
    static let webQuickstarts: [Quickstart] = [
        Quickstart(
            "users", key: "userid", file: "users_schema",
            .record(
                "ksql.users",
                [
                    "registertime": .epochMilliseconds, "userid": .userID, "regionid": regionID,
                    "gender": userGender,
                ])),
        Quickstart(
            "users_", key: "userid", file: "users_array_map_schema",
            .record(
                "ksql.users",
                [
                    "registertime": .epochMilliseconds, "userid": .userID, "regionid": regionID,
                    "gender": userGender,
                    "interests": .array(
                        of: .oneOf("Cooking", "Cycling", "Music", "Reading", "Sailing"),
                        count: 2..<3),
                    "contactinfo": .map(options: contacts),
                ])),
        Quickstart(
            "pageviews", key: "viewtime", file: "pageviews_schema",
            .record(
                "ksql.pageviews",
                [
                    "viewtime": .counter("long", from: 1, step: 10), "userid": .userID,
                    "pageid": .matching("Page_[1-9][0-9]"),
                ])),
        Quickstart(
            "ratings", key: "rating_id", file: "ratings_schema",
            .record(
                "ksql.ratings",
                [
                    "rating_id": .counter("long", from: 1), "user_id": .int(1..<21),
                    "stars": .int(1..<6),
                    "route_id": .int(1..<5_000), "rating_time": .counter("long", from: 1, step: 10),
                    "channel": .oneOf("web", "iOS", "iOS-test", "android"),
                    "message": .oneOf(
                        "The crew was friendly.", "My luggage arrived a day late.",
                        "We landed early.",
                        "The seat did not recline.", "I would take this route again."),
                ])),
        Quickstart(
            "clickstream", key: "ip", file: "clickstream_schema",
            .record(
                "clickstream.events",
                [
                    "ip": .ipAddress, "userid": .int(1..<41), "remote_user": .oneOf("-"),
                    "time": .counter("string", from: 1, step: 10),
                    "_time": .counter("long", from: 1, step: 10),
                    "request": .matching(#"GET /(home|search|cart|checkout|help)\.html HTTP/1\.1"#),
                    "status": .oneOf("200", "200", "200", "302", "404", "405", "406", "407"),
                    "bytes": .matching("[1-9][0-9]{2,4}"), "referrer": .oneOf("-"),
                    "agent": .matching(#"Example(Browser|Crawler)/[1-9]\.0"#),
                ])),
        Quickstart(
            "clickstream_codes", key: "code", file: "clickstream_codes_schema",
            .table(
                "clickstream.codes", columns: ["code": "int", "definition": "string"],
                rows: [
                    [200, "OK"], [302, "Found"], [404, "Not Found"], [405, "Method Not Allowed"],
                    [406, "Not Acceptable"], [407, "Proxy Authentication Required"],
                ])),
        Quickstart(
            "clickstream_users", key: "user_id", file: "clickstream_users_schema",
            .record(
                "clickstream.users",
                [
                    "user_id": .counter("int", from: 1),
                    "username": .matching("[a-z]{5,8}[0-9]{2}"),
                    "registered_at": .epochMilliseconds, "first_name": .firstName,
                    "last_name": .lastName,
                    "city": .oneOf("Bergen", "Cusco", "Kyoto", "Nairobi", "Porto", "Tucson"),
                    "level": .oneOf("Silver", "Gold", "Platinum"),
                ])),
        Quickstart(
            "gaming_games", key: "id",
            .record(
                "gaming.gaming_games",
                [
                    "id": gameID,
                    "room_name": .matching("(Desert|Forest|Harbor) (Beginner|Advanced|Master)"),
                    "created_date": .risingTimestamp,
                ])),
        Quickstart(
            "gaming_players", key: "player_id",
            .record(
                "gaming.gaming_players",
                [
                    "player_id": playerID, "player_name": .fullName, "ip": .ipAddress,
                ])),
        Quickstart(
            "gaming_player_activity", key: "player_id",
            .record(
                "gaming.gaming_player_activity",
                [
                    "player_id": playerID, "game_room_id": gameID, "points": .int(5..<400),
                    "coordinates": .matching(#"\[\d\d,\d\d\]"#),
                ])),
    ]

    private static let regionID = AnnotatedAvroType.matching("Region_[1-9]")
    private static let userGender = AnnotatedAvroType.oneOf("FEMALE", "MALE", "OTHER")
    private static let gameID = AnnotatedAvroType.int(1_000..<1_200)
    private static let playerID = AnnotatedAvroType.int(1_000..<1_100)
    private static let contacts: [JSONValue] = [
        ["phone": "2075550101", "city": "Portland", "state": "ME", "zipcode": "04101"],
        ["phone": "5205550102", "city": "Tucson", "state": "AZ", "zipcode": "85701"],
        ["phone": "5595550103", "city": "Fresno", "state": "CA", "zipcode": "93721"],
    ]
}

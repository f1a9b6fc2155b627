extension Quickstart {
    static let businessQuickstarts: [Quickstart] = [
        Quickstart(
            "stock_trades", key: "symbol", file: "stock_trades_schema",
            .record(
                "ksql.StockTrade",
                [
                    "side": .oneOf("BUY", "SELL"), "quantity": .int(1..<4_000),
                    "symbol": .oneOf("XALD", "XBIR", "XCED", "XELM", "XFIR", "XOAK"),
                    "price": .int(10..<900),
                    "account": .matching("ACC10[1-4]"), "userid": .userID,
                ])),
        Quickstart(
            "campaign_finance", key: "candidate_id",
            .record(
                "datagen.campaign_finance",
                [
                    "time": .epochMilliseconds, "candidate_id": .matching(#"C\d{8}"#),
                    "party_affiliation": .oneOf("DEM", "IND", "REP"),
                    "contribution": .int(10..<3_300),
                ])),
        Quickstart(
            "insurance_offers", key: "offer_id",
            .table(
                "insurance.insurance_offers",
                columns: ["offer_id": "int", "offer_name": "string", "offer_url": "string"],
                rows: [
                    [1, "bicycle_cover", "https://example.com/offers/bicycle"],
                    [2, "car_cover", "https://example.com/offers/car"],
                    [3, "home_cover", "https://example.com/offers/home"],
                    [4, "pet_cover", "https://example.com/offers/pet"],
                    [5, "travel_cover", "https://example.com/offers/travel"],
                ])),
        Quickstart(
            "insurance_customers", key: "customer_id",
            .record(
                "insurance.insurance_customers",
                [
                    "customer_id": insuredID, "first_name": .firstName, "last_name": .lastName,
                    "email": .email,
                    "gender": .gender, "income": .int(20_000..<250_000), "fico": .int(300..<851),
                    "years_active": .int(0..<40),
                ])),
        Quickstart(
            "insurance_customer_activity", key: "activity_id",
            .record(
                "insurance.insurance_customer_activity",
                [
                    "activity_id": .counter("int", from: 1), "customer_id": insuredID,
                    "activity_type": .oneOf("web_open", "mobile_open", "new_account"),
                    "propensity_to_churn": .double(0..<1), "ip_address": .ipAddress,
                ])),
        Quickstart(
            "payroll_employee", key: "employee_id",
            .record(
                "payroll.payroll_employee",
                [
                    "employee_id": employeeID, "first_name": .firstName, "last_name": .lastName,
                    "age": .int(18..<68),
                    "ssn": .matching(#"000-\d{2}-\d{4}"#), "hourly_rate": .int(15..<90),
                    "gender": .gender, "email": .email,
                ])),
        Quickstart(
            "payroll_employee_location", key: "employee_id",
            .record(
                "payroll.payroll_employee_location",
                [
                    "employee_id": employeeID, "lab": .matching("lab-[1-6]"),
                    "department_id": .int(1..<9),
                    "arrival_date": .date,
                ])),
        Quickstart(
            "payroll_bonus", key: "employee_id",
            .record(
                "payroll.payroll_bonus",
                [
                    "employee_id": employeeID, "bonus": .int(5..<100), "ts": .randomTimestamp,
                ])),
    ]

    private static let insuredID = AnnotatedAvroType.int(1..<151)
    private static let employeeID = AnnotatedAvroType.int(1_000..<1_100)
}

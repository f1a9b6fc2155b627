extension Quickstart {
    static let retailQuickstarts: [Quickstart] = [
        Quickstart(
            "orders", key: "orderid", file: "orders_schema",
            .record(
                "ksql.orders",
                [
                    "ordertime": .epochMilliseconds, "orderid": .counter("int", from: 0),
                    "itemid": .matching("Item_[1-9][0-9]{0,2}"), "orderunits": .double(0.5..<10),
                    "address": .record(
                        "address",
                        [
                            "city": .matching("City_[1-9][0-9]?"),
                            "state": .matching("State_[1-9][0-9]?"),
                            "zipcode": .long(10_000..<100_000),
                        ]),
                ])),
        Quickstart(
            "inventory", key: "id",
            .record(
                "ksql.inventory",
                [
                    "id": .counter("long", from: 0), "quantity": .long(0..<500),
                    "productid": .counter("long", from: 0),
                ])),
        Quickstart(
            "product", key: "id",
            .record(
                "ksql.product",
                [
                    "id": .counter("long", from: 0), "name": goods,
                    "description": .matching("(Small|Medium|Large), (blue|green|grey|red)"),
                    "price": .double(1..<200),
                ])),
        Quickstart(
            "purchases", key: "id", file: "purchase",
            .record(
                "datagen.example.purchase",
                [
                    "id": .counter("long", from: 0), "item_type": goods, "quantity": .long(1..<9),
                    "price_per_unit": .decimal(5..<80, precision: 4, scale: 2),
                ])),
        Quickstart(
            "transactions", key: "transaction_id",
            .record(
                "datagen.example.transactions",
                [
                    "transaction_id": .counter("long", from: 1), "card_id": .long(1..<25),
                    "user_id": .userID,
                    "purchase_id": .counter("long", from: 0), "store_id": .int(1..<7),
                ])),
        Quickstart(
            "stores", key: "store_id",
            .table(
                "datagen.example.stores",
                columns: ["store_id": "int", "city": "string", "state": "string"],
                rows: [
                    [1, "Boise", "ID"], [2, "Duluth", "MN"], [3, "Fresno", "CA"],
                    [4, "Mobile", "AL"],
                    [5, "Portland", "ME"], [6, "Tucson", "AZ"],
                ])),
        Quickstart(
            "credit_cards", key: "card_id",
            .record(
                "datagen.example.users",
                [
                    "card_id": .int(1..<25),
                    "card_number": .long(9_999_000_000_000_000..<9_999_000_000_010_000),
                    "cvv": .int(100..<1_000),
                    "expiration_date": .matching("(0[1-9]|1[0-2])/3[0-5]"),
                ])),
        Quickstart(
            "pizza_orders", key: "store_id",
            .record(
                "pizza_orders.pizza_orders",
                [
                    "store_id": pizzeriaID, "store_order_id": .counter("int", from: 1_000),
                    "coupon_code": .int(1_000..<1_500), "date": .date, "status": .oneOf("accepted"),
                    "order_lines": .array(of: orderLine, count: 1..<5),
                ])),
        Quickstart(
            "pizza_orders_completed", key: "store_id",
            .record(
                "pizza_orders.pizza_orders_completed",
                [
                    "store_id": pizzeriaID, "store_order_id": .counter("int", from: 1_000, step: 2),
                    "date": .date,
                    "status": .oneOf("completed"), "rack_time_secs": .int(60..<300),
                    "order_delivery_time_secs": .int(900..<2_400),
                ])),
        Quickstart(
            "pizza_orders_cancelled", key: "store_id",
            .record(
                "pizza_orders.pizza_orders_cancelled",
                [
                    "store_id": pizzeriaID, "store_order_id": .counter("int", from: 1_001, step: 2),
                    "date": .date,
                    "status": .oneOf("cancelled"),
                ])),
        Quickstart(
            "shoes", key: "id",
            .record(
                "shoes.shoe_product",
                [
                    "id": shoeID, "brand": .oneOf("Heron", "Ibis", "Kestrel", "Plover", "Wagtail"),
                    "name": .matching("(Trail|Court|City|Summit) (Runner|Walker|Boot) [1-9]0"),
                    "sale_price": .int(2_500..<18_000), "rating": .double(1..<5),
                ])),
        Quickstart(
            "shoe_customers", key: "id",
            .record(
                "shoes.shoe_customers",
                [
                    "id": shoeCustomerID, "first_name": .firstName, "last_name": .lastName,
                    "email": .email,
                    "phone": .matching(#"[2-9]\d\d-555-01\d\d"#),
                    "street_address": .matching(
                        #"[1-9]\d{0,2} (Mill|Orchard|River|Station) (Lane|Road|Street)"#),
                    "state": .oneOf(
                        "Alabama", "Arizona", "California", "Idaho", "Maine", "Minnesota"),
                    "zip_code": .matching(#"\d{5}"#), "country": .oneOf("United States"),
                    "country_code": .oneOf("US"),
                ])),
        Quickstart(
            "shoe_orders", key: "order_id",
            .record(
                "shoes.shoe_orders",
                [
                    "order_id": .counter("int", from: 1_000), "product_id": shoeID,
                    "customer_id": shoeCustomerID,
                    "ts": .risingTimestamp,
                ])),
        Quickstart(
            "shoe_clickstream", key: "product_id",
            .record(
                "shoes.shoe_clickstream",
                [
                    "product_id": shoeID, "user_id": shoeCustomerID, "view_time": .int(5..<180),
                    "page_url": .matching(#"https://shop\.example\.com/shoes/[a-z]{6}"#),
                    "ip": .ipAddress,
                    "ts": .risingTimestamp,
                ])),
    ]

    private static let goods = AnnotatedAvroType.oneOf(
        "backpack", "gloves", "kettle", "lamp", "scarf", "umbrella")
    private static let pizzeriaID = AnnotatedAvroType.int(1..<11)
    /// A product ID from a set of 100 IDs, so that the orders and the clicks can be joined with the products.
    private static let shoeID = AnnotatedAvroType.matching(
        #"00000000-0000-4000-8000-0000000001\d\d"#)
    private static let shoeCustomerID = AnnotatedAvroType.matching(
        #"00000000-0000-4000-8000-0000000002\d\d"#)
    private static let orderLine = AnnotatedAvroType.table(
        "order_line",
        columns: [
            "product_id": "int", "category": "string", "quantity": "int", "unit_price": "double",
            "net_price": "double",
        ],
        rows: [
            [1, "pizza", 1, 11.5, 11.5], [2, "pizza", 2, 13.25, 26.5], [3, "pizza", 3, 9.5, 28.5],
            [4, "salad", 1, 6.75, 6.75], [5, "dessert", 2, 4.25, 8.5], [6, "drink", 4, 2.5, 10],
        ])
}

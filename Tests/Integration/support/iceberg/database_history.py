"""Random changes to a PostgreSQL table that the Iceberg sink copies."""

import datetime
import decimal
import json

KEYS, STATEMENTS_PER_STEP = 40, 8
# The keys from here on belong to `DatabaseHistory.lasting_changes`.
FIRST_LASTING_KEY = 1000
REGIONS = "'north'", "'south'", "'é/ü'", "NULL"
SETUP = """
CREATE TABLE items (id int PRIMARY KEY, region text, quantity int, price numeric(9, 2), created_at timestamptz,
    document text);
ALTER TABLE items ALTER document SET STORAGE EXTERNAL;
CREATE TABLE marks (id serial PRIMARY KEY);
"""
SCHEMA_CHANGES = [
    ("ADD note text", "note", lambda random: f"'note {random.randrange(100)}'"),
    ("ADD is_active boolean", "is_active", lambda random: random.choice(["true", "false", "NULL"])),
    ("ALTER quantity TYPE bigint", "quantity", lambda random: random.randrange(-(2**40), 2**40)),
    ("ALTER price TYPE numeric(18, 2)", "price", lambda random: f"{random.randrange(10**15)} / 100.0"),
]


class DatabaseHistory:
    """Generates SQL statements. `generators` has a function that returns a random literal for each column."""

    def __init__(self, random):
        self.random, self.schema_changes = random, random.sample(SCHEMA_CHANGES, len(SCHEMA_CHANGES))
        self.steps = 0
        self.generators = {
            "region": lambda random: random.choice(REGIONS),
            "quantity": lambda random: random.choice([random.randint(-1000, 1000), "NULL"]),
            "price": lambda random: f"{random.randint(-99_999, 99_999)} / 100.0",
            # DuckDB 1.5 wrongly prunes the time partitions before 1970.
            "created_at": lambda random: f"to_timestamp({random.randrange(3 * 86_400)}.000125)",
            # PostgreSQL stores the long value out of line, and omits it from an update that does not change it.
            "document": lambda random: random.choice([f"repeat('{random.random()}', 200)"] * 2 + ["'short'", "NULL"]),
        }

    def insert(self, key):
        values = ", ".join(str(generate(self.random)) for generate in self.generators.values())
        return f"INSERT INTO items (id, {', '.join(self.generators)}) VALUES ({key}, {values}) ON CONFLICT DO NOTHING;"

    def setup(self):
        return SETUP + "".join(self.insert(key) for key in range(0, KEYS, 2))

    def statement(self):
        key, other = self.random.randrange(KEYS), self.random.randrange(KEYS)
        match self.random.choice(["insert"] * 3 + ["update"] * 4 + ["delete", "change key"]):
            case "insert":
                return self.insert(key)
            case "update":
                column, generate = self.random.choice(list(self.generators.items()))
                return f"UPDATE items SET {column} = {generate(self.random)} WHERE id BETWEEN {key} AND {key + 2};"
            case "delete":
                return f"DELETE FROM items WHERE id = {key};"
        return f"UPDATE items SET id = {other} WHERE id = {key} AND NOT EXISTS (SELECT FROM items WHERE id = {other});"

    def lasting_changes(self):
        """Inserts two rows, and updates one and deletes the other row of the previous step.

        No later statement changes these rows, so a later upsert cannot repair a step that the sink has lost or undone.
        """
        key = FIRST_LASTING_KEY + 2 * self.steps
        self.steps += 1
        return (
            f"{self.insert(key)} {self.insert(key + 1)} DELETE FROM items WHERE id = {key - 1};"
            f"UPDATE items SET quantity = {key} WHERE id = {key - 2};"
        )

    def step(self):
        statements = "".join(self.statement() for _ in range(STATEMENTS_PER_STEP))
        end = self.random.choice(["COMMIT"] * 9 + ["ROLLBACK"])
        return f"BEGIN; {statements} {end}; BEGIN; {self.lasting_changes()} COMMIT;"

    def change_schema(self):
        """Adds or widens a column. The insert ensures that an event has the new schema."""
        if not self.schema_changes:
            return ""
        clause, column, generate = self.schema_changes.pop()
        self.generators[column] = generate
        return f"ALTER TABLE items {clause}; {self.insert(KEYS + 10 + len(self.schema_changes))}"


def database_rows(server, database):
    rows = [
        json.loads(row, parse_float=decimal.Decimal)
        for (row,) in server.sql("SELECT to_json(items) FROM items", database)
    ]
    return [row | {"created_at": datetime.datetime.fromisoformat(row["created_at"])} for row in rows]

"""A seeded generator of database histories for the tests of change data capture.

A history is a sequence of SQL steps in a schema of its own. A *harmless* step leaves the topics equal to the tables.
The other steps change rows without change events. A third of the histories have only harmless steps.
"""

import random
import re

TEXT_KEYS = ["a", "A", "á", "a ", "ß", "ss", "😀", "😁", "é", "e\u0301", "o''b", "0", "00", "Z", "ı", "i"]
LONG_KEYS = ["x" * 600 + f"{number:02}" for number in range(16)]
NUMBER_KEYS = [*range(12), -1, -(2**63), 2**63 - 1, 2**53 + 1]
BINARY_KEYS = ["", "00", "0000", "20", "2000", "27", "5c", "61", "41", "7f", "80", "c3", "c3a9", "ff", "ff00", "ffff"]
DECIMAL_KEYS = [f"{sign}{whole}.0000{last}" for sign in "-+" for whole in (0, 1, 10**24) for last in (1, 2)]
DATE_KEYS = [f"{year}-{day}" for year in (1000, 1582, 1969, 1970, 9999) for day in ("01-01", "10-10", "12-31")]
PARTITIONS = {"p0": (0, 10), "p1": (10, 20), "p2": (20, 30)}
COMMON = "version int NOT NULL, note varchar(40)"


class History:
    """The base class of the generators.

    `columns` has the captured tables that have a key, and `keys` has their key columns. Half of the histories also
    write to the table `notes`, which has no key and contains identical rows.

    The generator records what it has done to each table, so that the oracle knows which warnings are justified:

    - `missed` has the tables with an insert, an update or a delete that had no event.
    - `versions_in_doubt` has the versions of the writes to `items` that the server may or may not stream.
    - `unprovable` has the tables for which the log cannot show that no such change was made, as after a rename.
    - `altered` has the tables that DDL has changed or has created.
    """

    def __init__(self, seed):
        self.seed, self.schema, self.random = seed, f"h{seed}", random.Random(seed)
        self.is_harmless = seed % 3 == 0
        self.missed, self.unprovable, self.altered = set(), set(), set()
        self.versions_in_doubt, self.has_logged_statement = set(), False
        self.counter, self.writes_notes = 0, self.random.random() < 0.5
        text_type = self.random.choice(self.TEXT_TYPES)
        self.key_definition, key, self.item_keys = self.random.choice(
            [
                ("id bigint", ["id"], [(str(number),) for number in NUMBER_KEYS]),
                (f"id {text_type}", ["id"], [(f"'{text}'",) for text in TEXT_KEYS]),
                ("id varchar(700)", ["id"], [(f"'{text}'",) for text in LONG_KEYS]),
                (f"id int, tag {text_type}", ["tag", "id"], [(f"'{t}'", n) for t in TEXT_KEYS[:8] for n in "12"]),
                (f"id {self.BINARY_TYPE}", ["id"], [(self.BINARY_VALUE.format(text),) for text in BINARY_KEYS]),
                ("id decimal(30, 5)", ["id"], [(number,) for number in DECIMAL_KEYS]),
                ("id date", ["id"], [(f"'{day}'",) for day in DATE_KEYS]),
            ]
        )
        self.keys = {"items": key, "parts": ["id"], "children": ["id"]}
        self.columns = {table: [*key, "version", "note"] for table, key in self.keys.items()}
        self.columns["children"].append("parent")

    def expression(self, table, column):
        """Returns the SQL expression whose text equals the column's value in an event."""
        is_item_key = (table, column) == ("items", "id")
        return self.KEY_EXPRESSIONS.get(self.key_definition, column) if is_item_key else column

    def next_number(self):
        """Returns a number that is higher than all earlier numbers, so that the versions of a row only increase."""
        self.counter += 1
        return self.counter

    def setup(self):
        """Returns the statements that create and fill the tables. The table `parents` is not captured."""
        statements = [
            f"CREATE TABLE items ({self.key_definition}, {COMMON}, PRIMARY KEY ({', '.join(self.keys['items'])}))",
            *self.create_partitioned_table(),
            "CREATE TABLE grandparents (id int PRIMARY KEY)",
            "CREATE TABLE parents (id int PRIMARY KEY, up int, "
            "FOREIGN KEY (up) REFERENCES grandparents (id) ON DELETE CASCADE)",
            f"CREATE TABLE children (id int PRIMARY KEY, {COMMON}, parent int, FOREIGN KEY (parent) "
            f"REFERENCES parents (id) ON DELETE {self.random.choice(['CASCADE', 'SET NULL'])})",
        ]
        for table in ["items", "parts", "children"] * 8:
            statements += self.upsert(table)
        if self.writes_notes:
            statements += self.create_keyless_table("notes")
            statements += [statement for _ in range(6) for statement in self.insert_notes()]
        return self.script(statements)

    def step(self, only_writes=False):
        """Returns the next statements. Several of them may share a transaction."""
        operations = [self.upsert] * 3 + [self.update, self.delete, self.change_key]
        schema_changes = [self.add_column, self.drop_column, self.add_index, self.swap_with_copy, self.rebuild]
        if not self.is_harmless:
            schema_changes += [self.swap_with_other_rows, self.truncate, self.recreate, self.add_table, self.cascade]
            schema_changes += [self.write_under_another_name, self.fill_column, self.rename_column]
            schema_changes += [self.exchange_partition, self.empty_partition, *self.other_harmful_operations()]
        statements = self.change_notes(is_silent=not (only_writes or self.is_harmless) and self.random.random() < 0.2)
        for _ in range(self.random.randint(1, 5)):
            if only_writes or self.random.random() < 0.7:
                statements += self.random.choice(operations)(self.random.choice(sorted(self.columns)))
            else:
                statements += self.random.choice(schema_changes)()
        return self.script(["BEGIN", *statements, "COMMIT"] if self.random.random() < 0.5 else statements)

    def script(self, statements):
        return "".join(f"{statement};\n" for statement in [self.USE.format(self.schema), *statements])

    def other_harmful_operations(self):
        return []

    def random_key(self, table):
        return self.random.choice(self.item_keys) if table == "items" else (str(self.random.randrange(30)),)

    def has_key(self, table, key):
        return " AND ".join(f"{column} = {value}" for column, value in zip(self.keys[table], key, strict=True))

    def some_rows(self):
        return f"version % 3 = {self.random.randrange(3)}"

    def upsert(self, table, name=None, parent=None):
        version, note = self.next_number(), self.random.choice(["NULL", "''", "'é😀'", "'note'"])
        row = dict(zip(self.keys[table], self.random_key(table), strict=True)) | {"version": version, "note": note}
        statements = []
        if table == "children":
            row["parent"] = parent = self.random.randrange(6) if parent is None else parent
            statements = [
                f"INSERT INTO grandparents VALUES ({parent % 3}) {self.on_conflict(['id'])} id = {parent % 3}",
                f"INSERT INTO parents VALUES ({parent}, {parent % 3}) {self.on_conflict(['id'])} up = {parent % 3}",
            ]
        values = ", ".join(map(str, row.values()))
        update = f"{self.on_conflict(self.keys[table])} version = {version}, note = {note}"
        return [*statements, f"INSERT INTO {name or table} ({', '.join(row)}) VALUES ({values}) {update}"]

    def update(self, table, name=None):
        return [f"UPDATE {name or table} SET version = {self.next_number()} WHERE {self.some_rows()}"]

    def delete(self, table, name=None):
        return [f"DELETE FROM {name or table} WHERE {self.has_key(table, self.random_key(table))}"]

    def change_key(self, table):
        old, new = (self.has_key(table, self.random_key(table)) for _ in range(2))
        return [
            f"DELETE FROM {table} WHERE {new} AND NOT ({old})",
            f"UPDATE {table} SET {new.replace(' AND ', ', ')}, version = {self.next_number()} WHERE {old}",
        ]

    def insert_notes(self, name="notes"):
        row = f"({self.next_number()}, {self.random.choice(['NULL', repr('note')])})"
        return [f"INSERT INTO {name} VALUES {', '.join([row] * self.random.choice([1, 1, 3]))}"]

    def change_notes(self, is_silent):
        """Changes the table without a key. A silent change truncates the table, or swaps it with a modified copy."""
        if not self.writes_notes:
            return []
        if not is_silent:
            update = f"UPDATE notes SET version = version + 1000 WHERE {self.some_rows()}"
            delete = f"DELETE FROM notes WHERE {self.some_rows()} AND note IS NULL"
            return self.insert_notes() + self.random.choice([[], [update], [delete]])
        self.altered.add("notes")
        if self.random.random() < 0.3:
            return ["TRUNCATE notes"]
        self.missed.add("notes")
        copies = [f"INSERT INTO copy SELECT * FROM notes WHERE {self.some_rows()}" for _ in range(3)]
        swap = [*self.rename(("notes", "old"), ("copy", "notes")), *self.publish("notes"), "DROP TABLE old"]
        return [*self.create_keyless_table("copy"), *copies, *self.insert_notes("copy"), *swap]

    def create_keyless_table(self, name):
        return [f"CREATE TABLE {name} ({COMMON})"]

    def write_to(self, name):
        """Changes rows without events, in a table that has the definition of `items` and later has that name."""
        self.missed.add("items")
        operations = [self.upsert, *self.random.choices([self.upsert, self.update, self.delete], k=2)]
        return [statement for operation in operations for statement in operation("items", name)]

    def alter(self, table, *statements):
        self.altered.add(table)
        return list(statements)

    def added_columns(self):
        return [column for column in self.columns["items"] if column.startswith("c")]

    def add_column(self, default=""):
        self.columns["items"].append(column := f"c{self.next_number()}")
        return self.alter("items", f"ALTER TABLE items ADD {column} int {default}")

    def fill_column(self):
        return self.add_column("DEFAULT 7")

    def drop_column(self):
        if not (columns := self.added_columns()):
            return []
        self.columns["items"].remove(columns[0])
        return self.alter("items", f"ALTER TABLE items DROP {columns[0]}")

    def rename_column(self):
        if not (columns := self.added_columns()):
            return []
        self.columns["items"].remove(columns[0])
        self.columns["items"].append(name := f"c{self.next_number()}")
        return self.alter("items", f"ALTER TABLE items RENAME COLUMN {columns[0]} TO {name}")

    def add_index(self):
        return self.alter("items", f"CREATE INDEX i{self.next_number()} ON items (version)")

    def swap_with_copy(self, change=lambda name: []):
        """Replaces `items` as a tool for online schema changes does."""
        self.unprovable.add("items")
        copy = [self.CREATE_LIKE.format("copy", "items"), "INSERT INTO copy SELECT * FROM items", *change("copy")]
        return [*copy, *self.rename(("items", "old"), ("copy", "items")), *self.publish("items"), "DROP TABLE old"]

    def swap_with_other_rows(self):
        return self.swap_with_copy(self.write_to)

    def write_under_another_name(self):
        return [*self.rename(("items", "away")), *self.write_to("away"), *self.rename(("away", "items"))]

    def truncate(self):
        table = self.random.choice(sorted(self.columns))
        return self.alter(table, f"TRUNCATE {table}")

    def recreate(self):
        self.unprovable.add("items")
        statements = [self.CREATE_LIKE.format("copy", "items"), "DROP TABLE items"]
        return [*statements, *self.rename(("copy", "items")), *self.publish("items")]

    def define_table(self):
        self.altered.add(name := f"late{self.next_number()}")
        self.keys[name], self.columns[name] = ["id"], ["id", "version", "note"]
        return name

    def add_empty_table(self):
        name = self.define_table()
        return ["BEGIN", f"CREATE TABLE {name} (id int PRIMARY KEY, {COMMON})", *self.publish(name), "COMMIT"]

    def add_table(self):
        """Fills a table, and then gives the table a captured name."""
        self.unprovable.add(name := self.define_table())
        rows = [statement for _ in range(4) for statement in self.upsert(name, "draft")]
        create = f"CREATE TABLE draft (id int PRIMARY KEY, {COMMON})"
        return [create, *rows, *self.rename(("draft", name)), *self.publish(name)]

    def cascade(self):
        """Writes a child row, and deletes its parent or its grandparent."""
        parent = self.random.randrange(6)
        table, key = self.random.choice([("parents", parent), ("grandparents", parent % 3)])
        return [*self.upsert("children", parent=parent), f"DELETE FROM {table} WHERE id = {key}"]

    def exchange_partition(self):
        partition, (start, end) = self.random.choice(sorted(PARTITIONS.items()))
        rows = ", ".join(f"({key}, {self.next_number()}, 'new')" for key in self.random.sample(range(start, end), 4))
        create = f"CREATE TABLE staged (id int PRIMARY KEY, {COMMON})"
        return self.alter("parts", create, f"INSERT INTO staged VALUES {rows}", *self.replace_partition(partition))

    def publish(self, table):
        return []


class PostgreSQLHistory(History):
    """With `lists_tables`, the publication names each table. Otherwise the publication is FOR ALL TABLES."""

    TEXT_TYPES = ["text", 'varchar(20) COLLATE "und-x-icu"', 'text COLLATE "POSIX"']
    USE, CREATE_LIKE = "SET search_path = {}", "CREATE TABLE {} (LIKE {} INCLUDING ALL)"
    BINARY_TYPE, BINARY_VALUE = "bytea", "decode('{}', 'hex')"
    KEY_EXPRESSIONS = {"id bytea": "encode(id, 'hex')", "id date": "id - DATE '1970-01-01'"}

    def __init__(self, seed, lists_tables):
        super().__init__(seed)
        self.lists_tables = lists_tables
        # Only an unbounded or long column gives `items` a TOAST table.
        self.has_toast_table = bool(re.search(r"text|bytea|700", self.key_definition))

    def setup(self):
        publish = self.script(self.publish("items, parts, children" + ", notes" * self.writes_notes))
        return f"CREATE SCHEMA {self.schema};\n{super().setup()}{publish}"

    def on_conflict(self, key):
        return f"ON CONFLICT ({', '.join(key)}) DO UPDATE SET"

    def create_partitioned_table(self):
        return [f"CREATE TABLE parts (id int PRIMARY KEY, {COMMON}) PARTITION BY RANGE (id)"] + [
            f"CREATE TABLE {name} PARTITION OF parts FOR VALUES FROM ({start}) TO ({end})"
            for name, (start, end) in PARTITIONS.items()
        ]

    def create_keyless_table(self, name):
        return [*super().create_keyless_table(name), f"ALTER TABLE {name} REPLICA IDENTITY FULL"]

    def rename(self, *pairs):
        return [f"ALTER TABLE {old} RENAME TO {new}" for old, new in pairs]

    def publish(self, table):
        return [f"ALTER PUBLICATION dbz_publication ADD TABLE {table}"] if self.lists_tables else []

    def rebuild(self):
        if self.random.random() < 0.5:
            return self.rewrite("ALTER TABLE items ALTER version TYPE int USING version + 0")
        index = f"i{self.next_number()}"
        return self.alter("items", f"CREATE INDEX {index} ON items (version)", f"CLUSTER items USING {index}")

    def rewrite(self, statement):
        """Runs a statement that replaces the TOAST table of `items`, as SET LOGGED does."""
        if self.has_toast_table and not self.lists_tables:
            self.unprovable.add("items")
        return self.alter("items", statement)

    def replace_partition(self, name):
        bounds = "FOR VALUES FROM ({}) TO ({})".format(*PARTITIONS[name])
        attach = f"ALTER TABLE parts ATTACH PARTITION {name} {bounds}"
        return [
            f"ALTER TABLE parts DETACH PARTITION {name}",
            f"DROP TABLE {name}",
            *self.rename(("staged", name)),
            attach,
        ]

    def empty_partition(self):
        return self.alter("parts", f"TRUNCATE {self.random.choice(sorted(PARTITIONS))}")

    def other_harmful_operations(self):
        return [self.write_unpublished, self.rewrite_values, self.write_in_another_schema]

    def write_unpublished(self):
        if not self.lists_tables:
            missed, writes = set(self.missed), self.write_to("items")
            # Without a TOAST table, the catalog afterwards shows only a new file, as it does after VACUUM FULL.
            if not self.has_toast_table:
                self.missed, self.unprovable = missed, self.unprovable | {"items"}
            return ["ALTER TABLE items SET UNLOGGED", *writes, "ALTER TABLE items SET LOGGED"]
        return ["ALTER PUBLICATION dbz_publication DROP TABLE items", *self.write_to("items"), *self.publish("items")]

    def rewrite_values(self):
        return self.rewrite("ALTER TABLE items ALTER note TYPE varchar(40) USING 'rewritten'")

    def write_in_another_schema(self):
        away = f"away{self.seed}"
        self.unprovable |= {*self.columns, "notes"}
        # If PostgreSQL has already described the table on the replication connection, it may keep the old name of the
        # schema. The first write is an upsert with the next version, so the topic shows whether the writes had events.
        self.versions_in_doubt.add(self.counter + 1)
        missed, writes = set(self.missed), self.write_to(f"{away}.items")
        self.missed = missed
        return [f"ALTER SCHEMA {self.schema} RENAME TO {away}", *writes, f"ALTER SCHEMA {away} RENAME TO {self.schema}"]


class BinlogHistory(History):
    TEXT_TYPES = [f"varchar(20) COLLATE utf8mb4_{name}" for name in ("bin", "general_ci", "unicode_ci", "turkish_ci")]
    USE, CREATE_LIKE = "USE {}", "CREATE TABLE {} LIKE {}"
    BINARY_TYPE, BINARY_VALUE = "varbinary(8)", "x'{}'"
    KEY_EXPRESSIONS = {"id varbinary(8)": "lower(hex(id))", "id date": "datediff(id, '1970-01-01')"}

    def setup(self):
        return f"CREATE DATABASE {self.schema};\n{super().setup()}"

    def on_conflict(self, key):
        return "ON DUPLICATE KEY UPDATE"

    def create_partitioned_table(self):
        partitions = ", ".join(f"PARTITION {name} VALUES LESS THAN ({end})" for name, (_, end) in PARTITIONS.items())
        return [f"CREATE TABLE parts (id int PRIMARY KEY, {COMMON}) PARTITION BY RANGE (id) ({partitions})"]

    def rename(self, *pairs):
        return ["RENAME TABLE " + ", ".join(f"{old} TO {new}" for old, new in pairs)]

    def rebuild(self):
        return self.alter("items", "ALTER TABLE items FORCE")

    def replace_partition(self, name):
        return self.alter(
            "parts", f"ALTER TABLE parts EXCHANGE PARTITION {name} WITH TABLE staged", "DROP TABLE staged"
        )

    def empty_partition(self):
        return self.alter("parts", f"ALTER TABLE parts TRUNCATE PARTITION {self.random.choice(sorted(PARTITIONS))}")

    def other_harmful_operations(self):
        return [self.replace_column, self.write_through_trigger]

    def cascade(self):
        self.missed.add("children")
        return super().cascade()

    def replace_column(self):
        return self.alter("items", "ALTER TABLE items DROP note", "ALTER TABLE items ADD note varchar(40)")

    def write_through_trigger(self):
        """Changes `parts` through a statement that is logged as text, and whose target is not captured."""
        self.missed.add("parts")
        self.has_logged_statement = True
        return [
            "CREATE TABLE requests (id int PRIMARY KEY)",
            f"CREATE TRIGGER applies AFTER INSERT ON requests FOR EACH ROW {self.upsert('parts')[0]}",
            "SET binlog_format = STATEMENT",
            "INSERT INTO requests VALUES (1)",
            "SET binlog_format = ROW",
            "DROP TABLE requests",
        ]

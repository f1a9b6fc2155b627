"""A database on PostgreSQL or MariaDB whose tables receive random transactions and random migrations."""

import dataclasses
import datetime
import decimal

from support.connect.databases import PostgreSQL

KEYS, BULK_ROWS, FIRST_BULK_KEY = 30, 2_500, 1_000
LITERALS = {
    "int": lambda random: str(random.randint(-1000, 1000)),
    "bigint": lambda random: str(random.randrange(-(2**40), 2**40)),
    "decimal(9, 2)": lambda random: f"{random.randint(-999, 999)}.{random.randrange(100):02}",
    "decimal(24, 6)": lambda random: f"{random.randrange(10**12)}.{random.randrange(10**6):06}",
    "date": lambda random: f"'20{random.randrange(10, 30)}-0{random.randint(1, 9)}-1{random.randrange(10)}'",
    "varchar(40)": lambda random: random.choice(["'007'", "''", "'é/ü'", f"'note {random.randrange(100)}'"]),
}
# The types to which both databases convert every value of a type.
CONVERSIONS = {
    "int": ["bigint", "decimal(9, 2)", "varchar(40)"],
    "bigint": ["decimal(24, 6)", "varchar(40)"],
    "decimal(9, 2)": ["decimal(24, 6)", "varchar(40)"],
    "decimal(24, 6)": ["varchar(40)"],
    "date": ["varchar(40)"],
}
PARSERS = {"int": int, "bigint": int, "decimal": decimal.Decimal, "date": datetime.date.fromisoformat, "varchar": str}


@dataclasses.dataclass
class Table:
    """A table's definition. Each table also has the columns `id` and `amount`, which no migration changes."""

    has_key: bool
    columns: dict
    has_generated_column: bool

    @property
    def all_columns(self):
        generated = {"twice": "bigint"} if self.has_generated_column else {}
        return {"id": "int", "amount": "bigint"} | generated | self.columns


class MigratingDatabase:
    """`states` has an entry for each transaction and migration, with the fingerprint of each table afterwards.

    A fingerprint is the number of rows, the sum of `amount`, and the names of the columns. Every statement writes
    random amounts, so a part of a transaction has a fingerprint that no state has.
    """

    def __init__(self, server, name, random):
        self.server, self.name, self.random = server, name, random
        self.is_postgres = isinstance(server, PostgreSQL)
        self.tables, self.states, self.last_number, self.migrations = {}, [], 0, []
        for table, has_key in ("items", True), ("details", True), ("events", False):
            self.run(self.creation(table, has_key))
            self.fill(table)

    def rows(self, table):
        columns = self.tables[table].all_columns
        parsers = [PARSERS[kind.partition("(")[0]] for kind in columns.values()]
        return [
            {
                name: None if text == "NULL" else parse(text)
                for name, parse, text in zip(columns, parsers, row, strict=True)
            }
            for row in self.server.sql(f"SELECT {', '.join(columns)} FROM {table}", self.name)
        ]

    def run(self, *steps):
        """Runs each step, and records the state after it."""
        query = " UNION ALL ".join(
            f"SELECT '{name}', count(*), coalesce(sum(amount), 0) FROM {name}" for name in self.tables
        )
        rows = self.server.sql("".join(f"{step} {query};" for step in steps), self.name)
        for start in range(0, len(rows), len(self.tables)):
            state = rows[start : start + len(self.tables)]
            self.states.append(
                {name: (int(count), int(total), set(self.tables[name].all_columns)) for name, count, total in state}
            )

    def new_name(self, prefix):
        self.last_number += 1
        return f"{prefix}{self.last_number}"

    def amount(self):
        return self.random.randrange(1, 2**32)

    def insertion(self, name, keys):
        table = self.tables[name]

        def row(key):
            values = [
                "NULL" if self.random.random() < 0.2 else LITERALS[kind](self.random) for kind in table.columns.values()
            ]
            return f"({', '.join([str(key), str(self.amount()), *values])})"

        # A table without a key receives identical rows.
        rows = [each for key in keys for each in [row(key)] * (1 if table.has_key else self.random.randint(1, 2))]
        removal = f"DELETE FROM {name} WHERE id BETWEEN {keys[0]} AND {keys[-1]};" if table.has_key else ""
        return f"{removal} INSERT INTO {name} (id, amount{''.join(', ' + each for each in table.columns)}) VALUES {', '.join(rows)};"

    def statement(self, name):
        key = self.random.randrange(KEYS)
        match self.random.choice(["insert"] * 3 + ["update"] * 3 + ["delete", "change key"]):
            case "insert":
                return self.insertion(name, range(key, key + 2))
            case "update":
                changes = [f"amount = amount + {self.amount()}"]
                changes += [
                    f"{column} = {LITERALS[kind](self.random)}" for column, kind in self.tables[name].columns.items()
                ][:1]
                return f"UPDATE {name} SET {', '.join(changes)} WHERE id BETWEEN {key} AND {key + 4};"
            case "delete":
                return f"DELETE FROM {name} WHERE id = {key};"
        other = KEYS + self.random.randrange(KEYS)
        return f"DELETE FROM {name} WHERE id = {other}; UPDATE {name} SET id = {other}, amount = {self.amount()} WHERE id = {key};"

    def write(self):
        """Runs a few transactions, each of which changes several tables. A few of them roll back."""
        transactions = []
        for _ in range(self.random.randint(2, 6)):
            statements = [self.statement(self.random.choice(list(self.tables))) for _ in range(8)]
            end = self.random.choice(["COMMIT"] * 9 + ["ROLLBACK"])
            transactions.append(f"BEGIN; {' '.join(statements)} {end};")
        self.run(*transactions)

    def write_large_transaction(self):
        """Writes more rows than a connector delivers at once, and then deletes most of them."""
        name = self.random.choice(list(self.tables))
        others = " ".join(self.statement(each) for each in self.tables)
        insertion = self.insertion(name, range(FIRST_BULK_KEY, FIRST_BULK_KEY + BULK_ROWS))
        self.run(f"BEGIN; {insertion} {others} COMMIT;", f"DELETE FROM {name} WHERE id > {FIRST_BULK_KEY + 5};")

    def creation(self, name, has_key):
        kinds = self.random.sample(list(LITERALS), 2)
        table = self.tables[name] = Table(
            has_key, {self.new_name("c"): kind for kind in kinds}, self.random.random() < 0.25
        )
        columns = ", twice bigint GENERATED ALWAYS AS (2 * amount) STORED" * table.has_generated_column
        columns += "".join(f", {column} {kind}" for column, kind in table.columns.items())
        key = f", CONSTRAINT {self.new_name('k')} PRIMARY KEY (id)" if has_key else ""
        statements = f"CREATE TABLE {name} (id int NOT NULL, amount bigint NOT NULL{columns}{key});"
        if self.is_postgres and not has_key and self.random.random() < 0.5:
            statements += f"ALTER TABLE {name} REPLICA IDENTITY FULL;"
        return statements

    def fill(self, name):
        self.run(f"BEGIN; {self.insertion(name, range(KEYS // 2))} COMMIT;")

    def migrate(self):
        """Applies one random migration, and returns its name."""
        migrations = [
            self.add_column,
            self.drop_column,
            self.rename_column,
            self.retype_column,
            self.change_key,
            self.truncate_table,
            self.rename_table,
            self.drop_table,
            self.create_table,
            self.create_table_again,
        ]
        while True:
            migration, name = self.random.choice(migrations), self.random.choice(list(self.tables))
            if statements := migration(name, self.tables[name]):
                self.migrations.append(statements)
                self.run(statements)
                # Some new tables remain empty.
                for table, (count, *_) in self.states[-1].items():
                    if count == 0 and self.random.random() < 0.7:
                        self.fill(table)
                return migration.__name__

    def add_column(self, name, table):
        column, kind = self.new_name("c"), self.random.choice(list(LITERALS))
        table.columns[column] = kind
        default = self.random.choice(["", f" DEFAULT {LITERALS[kind](self.random)}"])
        return f"ALTER TABLE {name} ADD {column} {kind}{default};"

    def drop_column(self, name, table):
        if not table.columns:
            return None
        column = self.random.choice(list(table.columns))
        del table.columns[column]
        return f"ALTER TABLE {name} DROP COLUMN {column};"

    def rename_column(self, name, table):
        if not table.columns:
            return None
        column, renamed = self.random.choice(list(table.columns)), self.new_name("c")
        table.columns[renamed] = table.columns.pop(column)
        return f"ALTER TABLE {name} RENAME COLUMN {column} TO {renamed};"

    def retype_column(self, name, table):
        if not (candidates := [column for column, kind in table.columns.items() if kind in CONVERSIONS]):
            return None
        column = self.random.choice(candidates)
        kind = table.columns[column] = self.random.choice(CONVERSIONS[table.columns[column]])
        return f"ALTER TABLE {name} {f'ALTER {column} TYPE' if self.is_postgres else f'MODIFY {column}'} {kind};"

    def change_key(self, name, table):
        """Drops the primary key, or adds one. A table with repeated IDs is emptied first."""
        table.has_key = not table.has_key
        if table.has_key:
            self.run(f"DELETE FROM {name};")
            self.fill(name)
            return f"ALTER TABLE {name} ADD CONSTRAINT {self.new_name('k')} PRIMARY KEY (id);"
        if not self.is_postgres:
            return f"ALTER TABLE {name} DROP PRIMARY KEY;"
        ((key,),) = self.server.sql(
            f"SELECT conname FROM pg_constraint WHERE conrelid = '{name}'::regclass AND contype = 'p'", self.name
        )
        # PostgreSQL rejects the updates of a published table that has no replica identity.
        return f"ALTER TABLE {name} DROP CONSTRAINT {key}, REPLICA IDENTITY FULL;"

    def truncate_table(self, name, table):
        return f"TRUNCATE TABLE {name};"

    def rename_table(self, name, table):
        renamed = self.new_name("t")
        self.tables[renamed] = self.tables.pop(name)
        return f"ALTER TABLE {name} RENAME TO {renamed};"

    def drop_table(self, name, table):
        if len(self.tables) < 3:
            return None
        del self.tables[name]
        return f"DROP TABLE {name};"

    def create_table(self, name, table):
        return self.creation(self.new_name("t"), has_key=self.random.random() < 0.5)

    def create_table_again(self, name, table):
        del self.tables[name]
        self.run(f"DROP TABLE {name};")
        return self.creation(name, has_key=self.random.random() < 0.5)

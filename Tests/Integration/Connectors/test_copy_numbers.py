"""Tests the types that `martlet copy` chooses for decimals whose declaration exceeds Iceberg's 38 digits."""

from decimal import Decimal

from support.iceberg.copy_case import MariaDBCopyTestCase, PostgreSQLCopyTestCase

TEXT_NOTICE = 'fees stores the numbers of the columns ["amount"] as exact text'


class WideDecimals:
    def test_a_wide_decimal_is_a_number_until_a_value_fits_no_decimal_type(self):
        self.sql("CREATE TABLE fees (id int PRIMARY KEY, amount decimal(65, 30))")
        self.sql("INSERT INTO fees VALUES (1, 9.5), (2, 10.25), (3, NULL)")
        self.assertNotIn("Warning", self.run_copy("--once"))
        self.assertEqual(self.query("fees", "sum(amount), max(amount)").fetchall(), [(Decimal("19.75"), 10.25)])

        self.sql("INSERT INTO fees VALUES (4, 1000000000000.125)")
        self.assertNotIn("Warning", self.run_copy("--once"))
        self.assertEqual(self.query("fees", "sum(amount)").fetchall(), [(Decimal("1000000000019.875"),)])

        longest = f"{'9' * 35}.{'1' * 30}"
        self.sql(f"INSERT INTO fees VALUES (5, {longest})")
        self.assertIn(TEXT_NOTICE, self.run_copy("--once"))
        amounts = dict(self.query("fees", "id, amount").fetchall())
        self.assertEqual((Decimal(amounts[1]), amounts[3], amounts[5]), (9.5, None, longest))
        self.run_copy("--verify")


class WithPostgreSQL(WideDecimals, PostgreSQLCopyTestCase):
    pass


class WithMariaDB(WideDecimals, MariaDBCopyTestCase):
    pass

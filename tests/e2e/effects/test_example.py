"""examples/checkout.py keeps the promise of its first line."""

import sqlite3
import sys
from contextlib import closing

import pytest
from kit import PATIENCE, ROOT, Process


@pytest.mark.long
def test_a_killed_checkout_charges_once_and_books_once(tmp_path):
    with Process(tmp_path, sys.executable, "-u", ROOT / "examples/checkout.py") as shop:
        for moment in ["charged ada", "shipping"]:
            shop.printed(moment)
            shop.kill()
            shop.start()
        assert shop.process.wait(PATIENCE) == 0, shop.log
    [receipt] = tmp_path.glob("checkout-data/receipt-*")
    assert shop.log.count("charged ada") == 1
    with closing(sqlite3.connect(tmp_path / "checkout-data/shop.db")) as db:
        assert db.execute("SELECT * FROM sales").fetchall() == [("lamp", receipt.name)]

"""Lets pytest explain the failed assertions of the events."""

import pytest

pytest.register_assert_rewrite("events")

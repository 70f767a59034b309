"""A customer cannot have a refund paid again, nor take it off the list of the operators."""

import sys
from pathlib import Path

from bound_site import listed, ok
from kit import Process, eventually
from sites import static

BOUND = 'role = "operate"\ntenant = "acme"\nstarts = ["purchase"]'


def test_a_refund_that_answers_too_late_is_left_to_an_operator(start_site, tmp_path):
    site = start_site('tenants.label = "customer"\n' + static("root") + static("acme", BOUND))
    variables = {"CRANE_SERVER": site.url, "CRANE_TOKEN": "root"}
    with Process(tmp_path, sys.executable, Path(__file__).with_name("effects_worker.py"), variables=variables):
        eventually(lambda: site.get("root", "/tools/purchase").is_success)
        run = site.submit("acme", workflow="purchase", input={"order": "A-17"})

        def shown():
            return ok(site.get("root", f"/runs/{run}"))

        eventually(lambda: (shown().get("waiting_for") or {}).get("kind") == "signal", shown)
        ok(site.request("acme", "DELETE", f"/runs/{run}"))
        site.when("acme", run, "cancelled")
        (tmp_path / "answer").touch()
        eventually(lambda: shown().get("late_results"), shown)

        for command in ("undo", "retry", "mark-checked"):
            refused = site.post("acme", f"/runs/{run}/{command}")
            assert refused.status_code == 403, refused.text
            assert "ask an operator" in refused.json()["detail"]
        assert (shown()["status"], (tmp_path / "refunds").read_text()) == ("cancelled", "A-17\n")
        assert listed(site, "root", unknown_outcomes="true") == [run]
        ok(site.post("root", f"/runs/{run}/mark-checked"))
        assert listed(site, "root", unknown_outcomes="true") == []

"""A real Prometheus with the rules that Crane ships."""

import json
import math
import time
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlencode

from kit import ROOT, Node, Process, eventually, fetch, tool

INTERVAL = 5


class Prometheus(Process):
    def __init__(self, folder: Path, nodes: Sequence[Node], port: int) -> None:
        self.address, self.targets = f"127.0.0.1:{port}", [node.address for node in nodes]
        settings = {
            "global": {"scrape_interval": f"{INTERVAL}s", "evaluation_interval": f"{INTERVAL}s"},
            "rule_files": [str(ROOT / "docker/prometheus/alerts.yml")],
            "scrape_configs": [{"job_name": "crane", "static_configs": [{"targets": self.targets}]}],
        }
        (folder / "prometheus.yml").write_text(json.dumps(settings))
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=series", f"--web.listen-address={self.address}"]
        super().__init__(folder, tool("prometheus"), *options, log="prometheus.log")

    def catch_up(self) -> None:
        """Waits until it has scraped all nodes again."""
        self.printed("Server is ready")
        fresh = f"up == 1 and timestamp(up) > {time.time()}"
        eventually(lambda: self._labels(fresh, "instance"), holds=lambda up: up == set(self.targets), pause=1)

    def firing(self) -> set[str]:
        return self._labels('ALERTS{alertstate="firing"}', "alertname")

    def fired(self, since: float) -> set[str]:
        """Returns the alerts that have fired at any time after a reading of `time.monotonic`."""
        window = math.ceil(1000 * (time.monotonic() - since))
        return self._labels(f'count_over_time(ALERTS{{alertstate="firing"}}[{window}ms])', "alertname")

    def _labels(self, query: str, label: str) -> set[str]:
        found = fetch(f"http://{self.address}/api/v1/query?{urlencode({'query': query})}").json
        return {series["metric"][label] for series in found["data"]["result"]}

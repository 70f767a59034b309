"""Nodes that are asked with many tokens."""

import httpx
from kit import PATIENCE, Node, bearer, eventually, token_hash


def static(name, more='role = "admin"'):
    """The table of a static token whose text is its name. Dotted keys of the top level have to come before it."""
    return f'\n[api.tokens.{name}]\nhash = "{token_hash(name)}"\n{more}\n'


class Site(Node):
    """A ready node that ends with the stack. Paths are relative to /api/v1."""

    def __init__(self, stack, folder, settings, *arguments, **variables):
        super().__init__(folder, settings, variables, arguments=arguments)
        stack.enter_context(self)
        # A node may close a connection after it has refused a request without reading its body.
        limits = httpx.Limits(max_keepalive_connections=0)
        client = httpx.Client(base_url=f"{self.url}/api/v1", verify=False, timeout=PATIENCE, limits=limits)
        self.http = stack.enter_context(client)

    def request(self, token, method, path, headers=None, **options):
        return self.http.request(method, path, headers={**bearer(token), **(headers or {})}, **options)

    def get(self, token, path, **options):
        return self.request(token, "GET", path, **options)

    def post(self, token, path, body=None, **options):
        return self.request(token, "POST", path, json=body, **options)

    def submit(self, token, **body):
        """Starts a run, and returns its id."""
        response = self.post(token, "/runs", body)
        assert response.is_success, response.text
        return response.json()["run_id"]

    def when(self, token, run, *statuses):
        """Waits for one of the statuses, and returns the run."""
        return eventually(
            lambda: self.get(token, f"/runs/{run}").json(), holds=lambda found: found.get("status") in statuses
        )

"""The manual's recipe for Kubernetes, with a real API server."""

from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import httpx
import pytest
from jwts import new_key
from kit import PATIENCE, Process, bearer, eventually, reserve_port, tool
from sites import Site


def start_cluster(stack: ExitStack, folder: Path) -> tuple[str, httpx.Client]:
    """Returns the URL of a ready API server, and the client of its administrator."""
    port, store, peer = (stack.enter_context(reserve_port()) for _ in range(3))
    url, etcd = f"https://127.0.0.1:{port}", f"http://127.0.0.1:{store}"
    (folder / "key").write_bytes(new_key().as_pem(private=True))
    (folder / "tokens").write_text("admin,admin,1,system:masters\n")
    listens = f"--listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls=http://127.0.0.1:{peer}"
    stack.enter_context(Process(folder, tool("etcd", "etcd-server"), *listens.split(), log="etcd.log"))
    options = f"""--etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={port}
        --endpoint-reconciler-type=none --cert-dir=. --token-auth-file=tokens --authorization-mode=RBAC
        --service-account-issuer={url} --service-account-key-file=key --service-account-signing-key-file=key
        --permit-address-sharing"""
    server = stack.enter_context(Process(folder, "kube-apiserver", *options.split()))
    admin = stack.enter_context(httpx.Client(base_url=url, headers=bearer("admin"), verify=False, timeout=PATIENCE))

    def is_ready() -> bool:
        server.check_alive()
        with suppress(httpx.TransportError):
            return admin.get("/readyz").is_success
        return False

    eventually(is_ready, lambda: server.log)
    return url, admin


@pytest.mark.long
def test_a_service_account_becomes_a_worker(stack: ExitStack, tmp_path: Path, start_site: Callable[..., Site]) -> None:
    url, admin = start_cluster(stack, tmp_path)
    accounts = "/api/v1/namespaces/shop/serviceaccounts"

    def create(path: str, name: str, **more: object) -> Any:
        return admin.post(path, json={"metadata": {"name": name}, **more}).raise_for_status().json()

    def me(account: str, audience: str) -> httpx.Response:
        token = create(f"{accounts}/{account}/token", account, spec={"audiences": [audience]})["status"]["token"]
        return site.get(token, "/me")

    create("/api/v1/namespaces", "shop")
    create(accounts, "worker")
    create(accounts, "other")
    create(
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        "discovery",
        roleRef={"kind": "ClusterRole", "name": "system:service-account-issuer-discovery"},
        subjects=[{"kind": "Group", "name": "system:unauthenticated"}],
    )
    eventually(lambda: httpx.get(f"{url}/openid/v1/jwks", verify=False, timeout=PATIENCE).is_success)
    settings = f"""[api.issuers.cluster]
        url = "{url}"
        audience = "crane"
        claims.groups = "sub"
        roles.work = ["system:serviceaccount:shop:worker"]"""
    site = start_site(settings, SSL_CERT_FILE=str(tmp_path / "apiserver.crt"))
    assert me("worker", "crane").json().get("role") == "work", site.log
    assert (me("worker", "vault").status_code, me("other", "crane").status_code) == (401, 403)

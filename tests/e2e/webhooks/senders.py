"""The headers with which each sender signs a body, made by its own library. None of them is Crane's code."""

import base64
import subprocess
import time
import uuid
from datetime import datetime, timezone
from functools import cache
from pathlib import Path

import standardwebhooks
import stripe
from kit import npm, tool
from slack_sdk.signature import SignatureVerifier

Headers = dict[str, str]
# Longer than a block of SHA-256 as text, and shorter when it is decoded.
SECRET = "whsec_" + base64.b64encode(bytes(range(50))).decode()
OTHER_SECRET = "whsec_" + base64.b64encode(b"a secret that replaces it").decode()


def standard(body: str, secret: str = SECRET, age: int = 0, id: str | None = None) -> Headers:
    id, at = id or f"msg_{uuid.uuid4()}", int(time.time()) - age
    signature = standardwebhooks.Webhook(secret).sign(id, datetime.fromtimestamp(at, timezone.utc), body)
    return {"webhook-id": id, "webhook-timestamp": str(at), "webhook-signature": signature}


def of_stripe(body: str, secret: str = SECRET, age: int = 0) -> Headers:
    return {"Stripe-Signature": stripe.WebhookSignature.generate_signature_header(body, secret, int(time.time()) - age)}


def slack(body: str, secret: str = SECRET, age: int = 0) -> Headers:
    at = str(int(time.time()) - age)
    signature = SignatureVerifier(secret).generate_signature(timestamp=at, body=body)
    return {"X-Slack-Request-Timestamp": at, "X-Slack-Signature": str(signature)}


@cache
def github(body: str, secret: str = SECRET) -> Headers:
    script = "import { sign } from '@octokit/webhooks-methods'; console.log(await sign(...process.argv.slice(1)))"
    command = [tool("node", "nodejs"), "--input-type=module", "--eval", script, secret, body]
    return {
        "X-Hub-Signature-256": subprocess.check_output(
            command, cwd=npm.installed(Path(__file__).parent), text=True
        ).strip()
    }


def digest(body: str, secret: str) -> bytes:
    return subprocess.check_output(
        [tool("openssl"), "dgst", "-sha256", "-binary", "-hmac", secret], input=body.encode()
    )


def in_hex(body: str, secret: str = SECRET) -> Headers:
    return {"X-Proof": digest(body, secret).hex()}


def in_base64(body: str, secret: str = SECRET) -> Headers:
    return {"X-Proof": base64.b64encode(digest(body, secret)).decode()}

"""JSON over HTTP on this machine, with the standard library alone."""

import hmac
import json
import threading
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

COMPANY_PORT, MODEL_PORT = 8090, 8091
COMPANY = f"http://127.0.0.1:{COMPANY_PORT}"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def post(url, body, key=None, secret=None):
    """Sends a value, with an idempotency key and a signature if these are wanted, and returns the response."""
    data = json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})
    if secret:
        headers["X-Signature"] = hmac.new(secret.encode(), data, "sha256").hexdigest()
    with HTTP.open(urllib.request.Request(url, data, headers), timeout=30) as response:
        return json.load(response)


def serve(port, respond):
    """Answers requests in the background with `respond(path, body, key)`. Bytes are sent as a stream of events."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            # The caller can be killed at any point of its request.
            with suppress(ConnectionError, json.JSONDecodeError):
                body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))))
                answer = respond(self.path, body, self.headers["Idempotency-Key"])
                is_stream = isinstance(answer, bytes)
                self.send_response(200)
                self.send_header("Content-Type", "text/event-stream" if is_stream else "application/json")
                self.end_headers()
                self.wfile.write(answer if is_stream else json.dumps(answer).encode())

        def log_message(self, *_):
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 1024

    threading.Thread(target=Server(("127.0.0.1", port), Handler).serve_forever, daemon=True).start()

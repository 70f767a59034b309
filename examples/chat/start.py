"""Starts the chat with its fake model. Ctrl-C stops both."""

import os
import sys
import threading
from http.server import ThreadingHTTPServer
from pathlib import Path

from fake_model import PORT, Model

if __name__ == "__main__":
    # Crane reads crane.toml in the current folder, and keeps its runs there.
    os.chdir(Path(__file__).resolve().parent)
    try:
        import uvicorn
        from app import app
    except ImportError as error:
        sys.exit(f"{error}; install what the example needs: pip install ./sdks/python fastapi uvicorn")
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", PORT), Model).serve_forever, daemon=True).start()
    # A page that waits for an answer keeps its request open, and would keep the server from stopping.
    uvicorn.run(app, port=8000, access_log=False, timeout_graceful_shutdown=1)

"""Runs many `openstack` commands in one process, because starting the client takes far longer than a command.

Each line of the input is a JSON list of arguments. Each line of the output is a JSON object with the result.
"""
import contextlib
import io
import json
import logging
import sys

from openstackclient import shell

commands, results = sys.stdin, sys.stdout
sys.stdin = io.StringIO()
for line in commands:
    out, err = io.StringIO(), io.StringIO()
    logging.getLogger().handlers.clear()  # Each run adds one for its own standard error.
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        try:
            status = shell.main(json.loads(line))
        except SystemExit as end:
            status = end.code
    status = status if isinstance(status, int) else int(bool(status))
    print(json.dumps({"status": status, "out": out.getvalue(), "err": err.getvalue()}), file=results, flush=True)

"""run.py NOVAPLAN MODULE... runs modules or packages below tempest.api, and prints a JSON line for each test.

Tempest can't create projects in novaplan, so each of its classes gets new ones from `novaplan token create`.
"""
import ctypes
import importlib
import json
import multiprocessing
import os
import pkgutil
import re
import signal
import subprocess
import sys
import unittest

sys.modules["eventlet"] = None  # oslo.log would lock through a pipe, which the workers would share.
from tempest.config import CONF

NOVAPLAN, *MODULES = sys.argv[1:]
ROOT = "tempest.api."
WORKERS = 6  # They mostly wait.
# These fetch from the internet, enter a guest, or need Xen.
EXCLUDED = re.compile("web_download|test_novnc|test_device_tagging|test_agents|test_reset_network")


def module_names():
    for name in MODULES:
        yield ROOT + name
        folders = getattr(importlib.import_module(ROOT + name), "__path__", [])
        yield from (m.name for m in pkgutil.walk_packages(folders, ROOT + name + "."))


def name_of(test):
    return test.id().removeprefix(ROOT).partition("[")[0]


def add_tests(suite, classes):
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            add_tests(test, classes)
        elif EXCLUDED.search(test.id()):
            print(json.dumps({"test": name_of(test), "outcome": "skipped", "cause": "excluded in run.py"}), flush=True)
        else:
            classes.setdefault(type(test), []).append(test)


def new_token(user, *flags):
    return subprocess.check_output([NOVAPLAN, "token", "create", "-name", user, *flags],
                                   stderr=subprocess.DEVNULL, text=True).strip()


def use_new_projects(prefix):
    accounts = [{"username": p, "project_name": p, "roles": ["member"], "resources": {"network": "lan"},
                 "password": new_token(p, "-role", "operator", "-stack", p)} for p in (prefix + n for n in "abc")]
    accounts[-1].update(username=prefix, roles=["admin"], password=new_token(prefix, "-role", "admin"))
    with open(prefix + ".yaml", "w") as file:
        json.dump(accounts, file)
    CONF.set_override("test_accounts_file", os.path.abspath(file.name), "auth")


def last_error(trace):
    trace = re.sub(r"(?s)pythonlogging:'': \{\{\{.*?\}\}\}", "", trace)
    lines = trace.rpartition('\n  File "')[2].splitlines()
    return " ".join(line for line in lines[len(lines) > 1:] if not line.startswith("  "))[:700]


def run_class(index):
    cls, tests = CLASSES[index]
    result = unittest.TestResult()
    try:
        cls.skip_checks()
    except unittest.SkipTest as reason:
        result.skipped = [(test, str(reason)) for test in tests]
    else:
        use_new_projects(f"class{index}")
        cls.force_tenant_isolation = False  # Its projects are its own already.
        unittest.TestSuite(tests).run(result)
    rows = {test.id(): {"test": name_of(test), "outcome": "passed"} for test in tests}
    failed = result.errors + result.failures + result.expectedFailures
    for outcome, events in ("skipped", result.skipped), ("failed", failed):
        for test, text in events:
            # A class whose set-up or clean-up fails has no test that passed.
            for row in [rows[test.id()]] if test.id() in rows else rows.values():
                row.update(outcome=outcome, cause=row.get("cause") or last_error(text))
    return list(rows.values())


def end_with_parent():
    PR_SET_PDEATHSIG = 1
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


use_new_projects("first")  # Some modules look for an admin when they are imported.
found = {}
for module in sorted(set(module_names())):
    add_tests(unittest.defaultTestLoader.loadTestsFromName(module), found)
CLASSES = sorted(found.items(), key=lambda entry: len(entry[1]), reverse=True)
with multiprocessing.get_context("fork").Pool(WORKERS, end_with_parent) as pool:
    for finished in pool.imap_unordered(run_class, range(len(CLASSES))):
        print(*map(json.dumps, finished), sep="\n", flush=True)

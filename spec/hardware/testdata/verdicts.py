"""Reads the trials of nova_test.go, one on a line, and prints Nova's verdict on each of their guests."""
import gc
import itertools
import json
import sys

gc.disable()

import nova.conf
from nova import exception, objects

objects.register_all()

from nova.pci import request, stats
from nova.scheduler.utils import ResourceRequest
from nova.virt import hardware

SMT = "HW_CPU_HYPERTHREADING"


class Host:
    """What Nova's libvirt driver and resource tracker would make of a topology and its settings."""

    def __init__(self, trial):
        config, cells = trial["Config"], trial["Topology"]["cells"]
        dedicated, shared = (set(config.get(name, [])) for name in ("cpu_dedicated_set", "cpu_shared_set"))
        if not dedicated | shared:
            shared = {cpu for c in cells for core in c["cores"] for cpu in core}
        reserved = {(r["node"], r["size_kib"]): r["count"] for r in config.get("reserved_huge_pages", [])}
        self.numa = objects.NUMATopology(cells=[objects.NUMACell(
            id=c["id"], socket=c.get("socket", 0), memory=c["memory"], cpu_usage=0, memory_usage=0, pinned_cpus=set(),
            cpuset=shared & set().union(*c["cores"]), pcpuset=dedicated & set().union(*c["cores"]),
            siblings=[s for core in c["cores"] if (s := set(core) & (dedicated | shared))],
            mempages=[objects.NUMAPagesTopology(size_kb=p["size_kib"], total=p["total"], used=0,
                                                reserved=reserved.get((c["id"], p["size_kib"]), 0))
                      for p in c["pages"]]) for c in cells])
        self.smt = any(len(core) > 1 for c in cells for core in c["cores"])
        self.devices = {d["address"]: d for d in trial["Topology"].get("devices", [])}
        self.limits = objects.NUMATopologyLimits(cpu_allocation_ratio=trial["Ratios"]["CPU"],
                                                 ram_allocation_ratio=trial["Ratios"]["RAM"])
        # Nova copies this for each question about devices, and reads only the sockets.
        self.sockets = objects.NUMATopology(cells=[objects.NUMACell(id=c.id, socket=c.socket) for c in self.numa.cells])

    def pci(self, devices):
        pci = stats.PciDeviceStats(self.sockets)
        pci.pools = [dict(vendor_id=d["vendor_id"], product_id=d["product_id"], dev_type=d["device_type"], count=1,
                          numa_node=None if d["cell"] < 0 else d["cell"]) for d in devices]
        return pci

    def place(self, numa, requests, cells, pci):
        """Returns the guest's cells as Nova fits them into exactly these cells of the host, or None."""
        placed = []
        for ours, theirs in zip(numa.cells if numa else [], cells):
            try:
                placed.append(hardware._numa_fit_instance_cell(theirs, ours.obj_clone(), self.limits,
                                                               int(numa.emulator_threads_isolated and not placed)))
            except exception.MemoryPageSizeNotSupported:
                return None
            if placed[-1] is None:
                return None
        return placed if not requests or pci.support_requests(requests, placed) else None

    def claim(self, numa, requests, assignment):
        """Books our assignment, and raises an exception if Nova couldn't have made one like it."""
        cells = assignment.get("cells", [])
        devices = [self.devices.pop(d["address"]) for d in assignment.get("devices", [])]
        placed = self.place(numa, requests, [self.numa.cells[c["host_cell"]] for c in cells], self.pci(devices))
        assert placed is not None, "the cells or devices don't do"
        for theirs, ours in zip(placed, cells):
            assert (theirs.pagesize or 4) == ours.get("huge_page_kib", 4), "page size"
            assert len(theirs.cpuset_reserved or []) == len(ours.get("reserved", [])), "emulator"
            theirs.cpu_pinning = dict(zip(sorted(theirs.pcpuset), ours.get("pins", []), strict=True))
            theirs.cpuset_reserved = set(ours.get("reserved", []))
        if placed:
            self.numa = hardware.numa_usage_from_instance_numa(self.numa, objects.InstanceNUMATopology(cells=placed))


def describe(numa, requests):
    """Returns a request in the form of Needs."""
    needs = {"pci": [dict(alias=r.alias_name, count=r.count, numa_policy=r.numa_policy,
                          kinds=[dict(s, device_type=s.get("dev_type")) for s in r.spec]) for r in requests] or None}
    if numa:
        first, defaults = numa.cells[0], {"shared": None, "prefer": None}
        needs.update(
            cells=[dict(vcpus=sorted(c.total_cpus), dedicated=sorted(c.pcpuset) or None, memory=c.memory)
                   for c in numa.cells],
            cpu_policy=defaults.get(first.cpu_policy, first.cpu_policy), page_size=first.pagesize,
            cpu_thread_policy=defaults.get(first.cpu_thread_policy, first.cpu_thread_policy),
            emulator_threads_policy=numa.emulator_threads_policy)
    return needs if numa or requests else None


def judge(host, guest):
    flavor = objects.Flavor(name="f", vcpus=guest["VCPUs"], memory_mb=guest["RAM"], extra_specs=guest["Flavor"])
    try:
        image = objects.ImageMeta(name="i", properties=objects.ImageMetaProps.from_dict(guest["Image"]))
        numa = hardware.numa_get_constraints(flavor, image)
        requests = request.get_pci_requests_from_flavor(
            flavor, hardware.get_pci_numa_policy_constraint(flavor, image)).requests
    except (exception.NovaException, ValueError) as e:
        return {"Error": type(e).__name__}
    verdict = {"Needs": describe(numa, requests)}
    placement = ResourceRequest()
    placement._translate_pinning_policies(flavor, image)
    group, pci = placement.get_request_group(None), host.pci(host.devices.values())
    if SMT in (group.forbidden_traits if host.smt else group.required_traits) or \
            requests and not pci.support_requests(requests):
        return verdict
    verdict["Fits"] = not numa or bool(
        hardware.numa_fit_instance_to_host(host.numa, numa.obj_clone(), host.limits, requests, pci))
    if numa and verdict["Fits"] != bool(guest["Assignment"]):
        verdict["Retried"] = True
        verdict["Fits"] = any(host.place(numa, requests, cells, pci)
                              for cells in itertools.permutations(host.numa.cells, len(numa)))
    if guest["Assignment"]:
        try:
            host.claim(numa, requests, guest["Assignment"])
        except (exception.NovaException, AssertionError, KeyError, ValueError) as e:
            verdict["Objection"] = repr(e)
    return verdict


for number, line in enumerate(sys.stdin):
    trial = json.loads(line)
    if number == 0:  # All trials have the same aliases, which Nova would validate for each guest.
        nova.conf.CONF.set_override("alias", [json.dumps(a) for a in trial["Aliases"]], "pci")
        request._get_alias_from_config = request._get_alias_from_config().copy
    host = Host(trial)
    for guest in trial["Guests"]:
        print(json.dumps(judge(host, guest)))

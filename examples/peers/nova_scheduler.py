"""Measures Nova's scheduler classes: nova_scheduler.py HOSTS INSTANCES SECONDS.

Each request goes through Nova's default filters and all of its weighers, and is consumed on the best host. Only that is
timed. The choice of candidates by zone and free capacity, which Nova leaves to the Placement service, is made here
without being counted, and there is no database or message queue. So a real Nova is slower than this.
"""

import sys
import time
import uuid

from nova import conf, objects, version

objects.register_all()  # before the scheduler's modules are imported

from nova.scheduler import filters, host_manager, weights
from oslo_utils import timeutils

ZONES = 10
SIZES = (1, 2, 4)
CONF = conf.CONF


def new_host(index):
    name = f"kvm{index:04}"
    host = host_manager.HostState(name, name, None)
    host.vcpus_total = 64
    host.total_usable_ram_mb = host.free_ram_mb = 512 * 1024
    host.total_usable_disk_gb = 8 * 1024
    host.free_disk_mb = host.total_usable_disk_gb * 1024
    host.cpu_allocation_ratio, host.ram_allocation_ratio, host.disk_allocation_ratio = 16.0, 1.5, 1.0
    host.failed_builds = 0
    host.service = {"host": name, "disabled": False, "forced_down": False, "last_seen_up": timeutils.utcnow()}
    return host


def new_request(index):
    size = SIZES[index % len(SIZES)]
    flavor = objects.Flavor(vcpus=size, memory_mb=size * 4096, root_gb=size * 20, ephemeral_gb=0, extra_specs={})
    return objects.RequestSpec(
        instance_uuid=str(uuid.UUID(int=index)), flavor=flavor, scheduler_hints={}, instance_group=None,
        image=objects.ImageMeta(properties=objects.ImageMetaProps()), numa_topology=None, pci_requests=None)


def candidates(hosts, request):
    """Stands in for Placement. Memory is what runs out first with these flavors."""
    wanted = request.memory_mb
    return [h for h in hosts if h.free_ram_mb + h.total_usable_ram_mb * (h.ram_allocation_ratio - 1) >= wanted]


def measure(hosts, instances, budget):
    """Returns the instances placed and the processor seconds."""
    filtering, weighing = filters.HostFilterHandler(), weights.HostWeightHandler()
    known = {cls.__name__: cls for cls in filters.all_filters()}
    enabled = [known[name]() for name in CONF.filter_scheduler.enabled_filters]
    weighers = [cls() for cls in weights.all_weighers()]
    zones = [hosts[zone::ZONES] for zone in range(min(ZONES, len(hosts)))]
    placed, seconds = 0, 0.0
    while placed < instances and seconds < budget:
        request = new_request(placed)
        fitting = candidates(zones[placed % len(zones)], request)
        if not fitting:
            break
        begun = time.process_time()
        passed = filtering.get_filtered_objects(enabled, fitting, request)
        weighing.get_weighed_objects(weighers, passed, request)[0].obj.consume_from_request(request)
        seconds += time.process_time() - begun
        placed += 1
    # Nova only logs an error in consuming, so the hosts are asked what they got.
    return sum(host.num_instances for host in hosts), seconds


def main():
    hosts, instances, budget = map(int, sys.argv[1:])
    CONF([], default_config_files=[], default_config_dirs=[])  # never the configuration of this machine
    CONF.set_override("service_down_time", 86400)  # these hosts send no heartbeats
    placed, seconds = measure([new_host(i) for i in range(hosts)], instances, budget)
    print(f"Nova scheduler {version.version_string()}\t{hosts}\t{placed}\t{seconds:.3f}")


if __name__ == "__main__":
    main()

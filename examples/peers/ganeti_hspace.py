"""Measures Ganeti's allocator: ganeti_hspace.py HOSTS INSTANCES SECONDS.

hspace places one instance after the other in one process, with the code that hail runs for a single one. It takes one
size, so all instances have the medium flavor. The ten zones are node groups, but an instance can't ask for one.
Disks are local and N+1 checks are off, as in the example. What a run takes that places nothing is subtracted, and
so is the share of one more search, which hspace makes after its last instance.
"""

import resource
import subprocess
import sys

ZONES = 10
# hspace always makes a second, "tiered" allocation. With a size that the default policy refuses, it places nothing.
REFUSED = "1m,1m,1"


def spent():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def hspace(hosts, instances, limit, size="40g,8g,2"):
    """Returns the instances placed and the processor seconds, or None when that takes longer than limit."""
    zones = [len(range(zone, hosts, ZONES)) for zone in range(min(ZONES, hosts))]
    command = ["hspace", "--machine-readable", "--disk-template=plain", "--no-capacity-checks", "--max-cpu=16",
               f"--standard-alloc={size}", f"--tiered-alloc={REFUSED}", f"--max-length={instances}"]
    command += [f"--simulate=preferred,{n},8t,512g,64,12" for n in zones]
    before = spent()
    done = subprocess.run(command, capture_output=True, text=True,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (limit, limit)))
    seconds = spent() - before
    if done.returncode < 0 and seconds > 0.9 * limit:
        return None
    if done.returncode != 0:
        sys.exit(f"bench-peers: hspace failed: {done.stderr.strip()}")
    figures = dict(line.split("=", 1) for line in done.stdout.splitlines())
    if figures["HTS_TRL_INST_CNT"] != "0":
        sys.exit("bench-peers: hspace made a tiered allocation as well, which would count against it")
    return int(figures["HTS_ALLOC_INSTANCES"]), seconds


def measure(hosts, instances, budget):
    """Tries growing numbers of instances, and returns the largest run that the budget allows, if any."""
    if hosts > 1000 and not hspace(hosts // 10, 1, max(1, budget // 10)):
        return None  # a search grows with the square of the hosts, so the whole fleet needn't be tried
    idle = hspace(hosts, 1, budget, size=REFUSED)
    best, count = None, 1
    while idle and (run := hspace(hosts, count, 3 * budget)):
        placed = run[0]
        seconds = max((run[1] - idle[1]) * placed / (placed + 1), 0.001)
        best = placed, seconds
        affordable = int(0.8 * (budget - spent() - idle[1]) * placed / seconds)
        following = min(instances, affordable, count * 10 if seconds < budget / 50 else affordable)
        if placed < count or following <= count:
            break
        count = following
    return best


def main():
    hosts, instances, budget = map(int, sys.argv[1:])
    version = subprocess.check_output(["hspace", "--version"], text=True).splitlines()[0].split()[-1]
    if run := measure(hosts, instances, budget):
        print(f"Ganeti hspace {version}\t{hosts}\t{run[0]}\t{run[1]:.3f}")
    else:
        print(f"bench-peers: Ganeti places no instance on {hosts} hosts within {budget} s", file=sys.stderr)


if __name__ == "__main__":
    main()

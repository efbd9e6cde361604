"""boot.py FOLDER NAME=MAC... takes a NoCloud drive through cloud-init's own code, as a first boot does.

The NICs are made up, and nothing on this machine is configured. It prints the NICs' names after cloud-init's renaming,
and what each renderer writes.
"""
import json
import pathlib
import sys
import tempfile
import types

from cloudinit import net

names = {mac: name for name, mac in (nic.split("=") for nic in sys.argv[2:])}
net.get_interfaces_by_mac = lambda *args, **kwargs: names
net.find_interface_name_from_mac = names.get

from cloudinit import distros, sources, stages, util
from cloudinit.net import cmdline, eni, netplan, network_state, sysconfig
from cloudinit.sources import DataSourceNoCloud

cmdline.read_kernel_cmdline_config = cmdline.read_initramfs_config = lambda: None
files = util.pathprefix2dict(sys.argv[1], required=["user-data", "meta-data", "network-config"])
init = stages.Init()
init._cfg = {"system_info": {"paths": {"cloud_dir": sys.argv[1], "run_dir": sys.argv[1]}}}
init.datasource = types.SimpleNamespace(
    network_config=DataSourceNoCloud._merge_new_seed({"meta-data": {}}, files)["network-config"],
    network_config_sources=sources.DataSource.network_config_sources,
)
config, _ = init._find_networking_config()
names.update((mac, name) for mac, name, *_ in net.extract_physdevs(config))

written = {}
for kind, renderer in {
    "eni": eni.Renderer(),
    "netplan": netplan.Renderer({"postcmds": False, "features": ["ipv6-mtu"], "netplan_path": "netplan.yaml"}),
    "sysconfig": sysconfig.Renderer(distros.fetch("rhel")("rhel", {}, None).renderer_configs["sysconfig"]),
}.items():
    with tempfile.TemporaryDirectory() as target:
        renderer.render_network_state(network_state.parse_net_config_data(config, skip_broken=False), target=target)
        written[kind] = "".join(f.read_text() for f in sorted(pathlib.Path(target).rglob("*")) if f.is_file())
json.dump({"names": list(names.values()), "written": written}, sys.stdout)

package planner

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// backupTo begins a backup block with a place.
const backupTo = "backup {\n interval = \"24h\"\n folder = \"b\"\n"

// everything is a spec with every kind of block. Comments inside blocks mark where tests insert attributes.
const everything = `
novaplan {
  fleet = "default"
  # novaplan
}
scheduler {
  # scheduler
}
migration {
  # migration
}
fencing {
  enabled = false
  # fencing
}
quota "shop" {
  # quota
}
zone "z" {
  # zone
}
host "h1" {
  uri = "sim://h1"
  # host
}
host "h2" { uri = "sim://h2" }
aggregate "g" {
  hosts = [host.h1]
  # aggregate
}
pool "p" {
  path = "/p"
  # pool
}
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "10GiB"
  # flavor
}
flavor "l" {
  vcpus = 2
  ram   = "1GiB"
  disk  = "10GiB"
}
image "i" {
  source = "i.qcow2"
  # image
}
image "dvd" { source = "dvd.iso" }
image "j" { source = "j.qcow2" }
network "n" {
  bridge = "br0"
  cidr   = "10.0.0.0/16"
  ipv6_cidr = "fd00::/64"
  # network
}
network "m" { bridge = "br0" }
server_group "apart" {
  policy = "anti-affinity"
  # server_group
}
backup_key "k" { private_key = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX" }
bucket "b" {
  endpoint   = "https://localhost"
  bucket     = "backups"
  access_key = "id"
  secret_key = "secret"
}
keypair "k" {
  public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbGxvIGhlbA ops"
  # keypair
}
security_group "web" {
  ingress {
    protocol = "tcp"
    ports    = [80]
    # ingress
  }
  egress {
    protocol = "udp"
    ports    = [443]
    # egress
  }
  ingress {
    protocol  = "icmp"
    icmp_type = 80
  }
  egress {
    protocol  = "icmp"
    icmp_type = 43
  }
  # security_group
}
snapshot "s" {
  instance = instance.a
  # snapshot
}
volume "v" {
  size = "10GiB"
  # volume
}
volume "w" { size = "10GiB" }
instance "a" {
  flavor          = flavor.s
  image           = image.i
  keypair         = keypair.k
  group           = server_group.apart
  security_groups = [security_group.web]
  nic {
    network = network.n
    # nic
  }
  attach { volume = volume.v }
  # instance
}
instance "b" {
  flavor = flavor.s
  image  = image.i
  group  = server_group.apart
  host   = host.h2
  nic { network = network.n }
}
`

// attributeEdit replaces old with now in everything. quiet gives the reason if the edit is expected not to affect the
// plan.
type attributeEdit struct{ old, now, quiet string }

func add(block, line string) attributeEdit {
	return attributeEdit{"# " + block + "\n", line + "\n", ""}
}
func swap(old, now string) attributeEdit             { return attributeEdit{old, now, ""} }
func (e attributeEdit) but(why string) attributeEdit { e.quiet = why; return e }

const (
	people   = "a name for people: nothing on a host has it"
	later    = "it counts for what is decided later: placements, moves, interruptions"
	atCreate = "it counts when an instance is created"
)

// attributeEdits has one edit for each attribute that docs/reference/language.md lists of blocks that a fleet is made
// of.
var attributeEdits = map[string]attributeEdit{
	"novaplan.fleet": swap(`fleet = "default"`,
		`fleet = "other"`).but("refused before anything is planned: a fleet can't be renamed"),
	"novaplan.stack":            add("novaplan", `stack = "shop"`).but("it only renames the host stack"),
	"novaplan.servers":          add("novaplan", `servers = ["https://a:8440"]`).but("it chooses whom commands ask"),
	"novaplan.required_version": add("novaplan", `required_version = ">= 0.1"`).but("judged when the folder is read"),

	"zone.shared":           add("zone", `shared = false`),
	"host.shared":           add("host", `shared = false`),
	"flavor.shared":         add("flavor", `shared = false`),
	"image.shared":          add("image", `shared = false`),
	"server_group.shared":   add("server_group", `shared = false`),
	"keypair.shared":        add("keypair", `shared = false`),
	"security_group.shared": add("security_group", `shared = false`),
	"quota.instances":       add("quota", `instances = 4`),
	"quota.vcpus":           add("quota", `vcpus = 4`),
	"quota.ram":             add("quota", `ram = "8GiB"`),
	"quota.disk":            add("quota", `disk = "8GiB"`),
	"quota.volumes":         add("quota", `volumes = 4`),
	"quota.snapshots":       add("quota", `snapshots = 4`),

	"quota.addresses":           add("quota", `addresses = 4`),
	"quota.trash":               add("quota", `trash = "8GiB"`),
	"quota.networks":            add("quota", `networks = 3`),
	"quota.network_vlan_ranges": add("quota", `network_vlan_ranges = ["trunk:2:9"]`),
	"quota.spec_size":           add("quota", `spec_size = "unlimited"`),
	"quota.max_retention":       add("quota", `max_retention = "720h"`),
	"quota.max_timeout":         add("quota", `max_timeout = "1h"`),
	"quota.min_backup_interval": add("quota", `min_backup_interval = "5m"`),
	"quota.max_priority":        add("quota", `max_priority = 5`),
	"quota.share":               add("quota", `share = true`),
	"quota.backup_buckets":      add("quota", `backup_buckets = true`),
	"quota.backup_folders":      add("quota", `backup_folders = true`),
	"quota.network_checks":      add("quota", `network_checks = true`),
	"quota.hold_hosts":          add("quota", `hold_hosts = true`),
	"quota.pools":               add("quota", `pools = [pool.p]`),
	"quota.physical_networks":   add("quota", `physical_networks = ["a"]`),

	"zone.name": add("zone", `name = "other"`).but(people),
	"host.name": add("host", `name = "kvm1"`).but(people),
	"host.uri": swap("sim://h1",
		"sim://h9").but("how the same host is reached; another machine is found out by its UUID"),
	"host.peer_uri": add("host", `peer_uri = "sim://h1"`).but(later),
	"host.zone":     add("host", `zone = zone.z`).but(later),
	"host.mode":     add("host", `mode = "drain"`),
	"host.labels":   add("host", `labels = { rack = "a" }`).but("free text for people and expressions"),
	"host.bridge_mappings": add("host", `bridge_mappings = { lan = "br0" }`).but(
		"it counts with a network that names it"),
	"host.virt_type": add("host", `virt_type = "qemu"`).but(atCreate),
	"host.nova_compute_off": add("host", `nova_compute_off = true`).but(
		"it counts with a block that adopts a guest of Nova"),
	"host.live_migration_inbound_addr": add("host",
		`live_migration_inbound_addr = "h1.example.org"`).but(later),
	"host.reserved_host_memory":  add("host", `reserved_host_memory = "1GiB"`).but(later),
	"host.reserved_host_cpus":    add("host", `reserved_host_cpus = 1`).but(later),
	"host.reserved_host_disk":    add("host", `reserved_host_disk = "1GiB"`).but(later),
	"host.capabilities":          add("host", `capabilities = { arch = "x86_64" }`).but(later),
	"host.cpu_allocation_ratio":  add("host", `cpu_allocation_ratio = 2`).but(later),
	"host.ram_allocation_ratio":  add("host", `ram_allocation_ratio = 1`).but(later),
	"host.disk_allocation_ratio": add("host", `disk_allocation_ratio = 1`).but(later),
	"host.capacity.vcpus":        add("host", "capacity {\n vcpus = 4\n}").but(later),
	"host.capacity.ram":          add("host", "capacity {\n ram = \"8GiB\"\n}").but(later),
	"host.capacity.disk":         add("host", "capacity {\n disk = \"800GiB\"\n}").but(later),
	"host.fence.agent":           add("host", "fence {\n agent = \"fence_ipmilan\"\n}"),
	"host.fence.options":         add("host", "fence {\n agent = \"fence_ipmilan\"\n options = { ip = \"bmc\" }\n}"),
	"host.fence.level":           add("host", "fence {\n agent = \"fence_ipmilan\"\n level = 2\n}"),
	"fencing.enabled":            swap("enabled = false", "enabled = true"),
	"fencing.patience":           add("fencing", `patience = "10s"`),
	"fencing.quiet_time":         add("fencing", `quiet_time = "10s"`),
	"fencing.leases":             add("fencing", `leases = "/leases"`),

	"host.traits":                   add("host", `traits = ["CUSTOM_GOLD"]`).but(later),
	"host.cpu_dedicated_set":        add("host", `cpu_dedicated_set = "2-3"`),
	"host.cpu_shared_set":           add("host", `cpu_shared_set = "0-1"`),
	"host.capacity.numa_nodes":      add("host", "capacity {\n vcpus = 4\n numa_nodes = 2\n}").but(later),
	"host.capacity.threads":         add("host", "capacity {\n vcpus = 4\n threads = 2\n}").but(later),
	"host.capacity.huge_pages_2m":   add("host", "capacity {\n ram = 8192\n huge_pages_2m = 2\n}").but(later),
	"host.capacity.huge_pages_1g":   add("host", "capacity {\n ram = 8192\n huge_pages_1g = 2\n}").but(later),
	"host.reserved_huge_pages.node": add("host", "reserved_huge_pages {\n node = 1\n size = \"2MiB\"\n count = 1\n}"),
	"host.reserved_huge_pages.size": add("host", "reserved_huge_pages {\n size = \"1GiB\"\n count = 1\n}"),
	"host.device_spec.address":      add("host", `device_spec { address = "0000:3b:00.0" }`),
	"host.device_spec.vendor_id":    add("host", `device_spec { vendor_id = "10de" }`),
	"host.device_spec.product_id":   add("host", "device_spec {\n vendor_id = \"10de\"\n product_id = \"20b5\"\n}"),

	"aggregate.name":                   add("aggregate", `name = "other"`).but(people),
	"aggregate.hosts":                  swap("hosts = [host.h1]", "hosts = [host.h2]").but(later),
	"aggregate.metadata":               add("aggregate", `metadata = { ssd = "true" }`).but(later),
	"aggregate.max_io_ops_per_host":    add("aggregate", `max_io_ops_per_host = 2`).but(later),
	"aggregate.max_instances_per_host": add("aggregate", `max_instances_per_host = 2`).but(later),
	"aggregate.cpu_allocation_ratio":   add("aggregate", `cpu_allocation_ratio = 2`).but(later),
	"aggregate.ram_allocation_ratio":   add("aggregate", `ram_allocation_ratio = 1`).but(later),
	"aggregate.disk_allocation_ratio":  add("aggregate", `disk_allocation_ratio = 1`).but(later),

	"pool.name":                 add("pool", `name = "other"`).but(people),
	"pool.type":                 toVolumeGroup,
	"pool.volume_group":         toVolumeGroup,
	"pool.path":                 swap(`path = "/p"`, `path = "/q"`),
	"pool.shared":               add("pool", `shared = true`),
	"pool.cache":                add("pool", `cache = "none"`).but("used when a guest is next defined"),
	"pool.generation":           add("pool", `generation = 1`).but("used when hosts are observed"),
	"pool.allow_world_readable": add("pool", `allow_world_readable = true`),
	"pool.image_retention":      add("pool", `image_retention = "48h"`).but("used by housekeeping"),
	"pool.image_cache_limit":    add("pool", `image_cache_limit = "100GiB"`).but("used by housekeeping"),

	"flavor.name":        add("flavor", `name = "other"`).but(people),
	"flavor.vcpus":       swap("vcpus = 1", "vcpus = 3"),
	"flavor.ram":         swap(`ram   = "1GiB"`, `ram   = "2GiB"`),
	"flavor.disk":        swap(`disk  = "10GiB"`, `disk  = "20GiB"`),
	"flavor.ephemeral":   add("flavor", `ephemeral = "1GiB"`),
	"flavor.swap":        add("flavor", `swap = "1GiB"`),
	"flavor.max_vcpus":   add("flavor", `max_vcpus = 4`).but("it counts from the next start on"),
	"flavor.max_ram":     add("flavor", `max_ram = "4GiB"`).but("it counts from the next start on"),
	"flavor.extra_specs": add("flavor", `extra_specs = { "capabilities:arch" = "x86_64" }`).but(later),

	"image.name":   add("image", `name = "other"`).but(people),
	"image.source": swap(`"i.qcow2"`, `"new.qcow2"`),
	"image.checksum": add("image", `checksum = "sha256:`+strings.Repeat("ab", 32)+`"`).but(
		"nobody knows another content of an image that doesn't exist; see TestImageIsItsContent"),
	"image.format":         add("image", `format = "raw"`).but("a statement about the file: its content is the same"),
	"image.compression":    add("image", `compression = "gz"`).but("a statement about the file: its content is the same"),
	"image.min_disk":       add("image", `min_disk = "1GiB"`).but(atCreate),
	"image.min_ram":        add("image", `min_ram = "512MiB"`).but(atCreate),
	"image.properties":     add("image", `properties = { hw_disk_bus = "sata" }`),
	"image.precache.hosts": add("image", "precache {\n hosts = [host.h2]\n}"),
	"image.precache.pools": add("image", "precache {\n pools = [pool.p]\n}"),

	"server_group.name":                add("server_group", `name = "other"`).but(people),
	"server_group.policy":              swap(`policy = "anti-affinity"`, `policy = "affinity"`),
	"server_group.max_server_per_host": add("server_group", `max_server_per_host = 2`).but(later),
	"server_group.split_while_moving": swap(`policy = "anti-affinity"`,
		"policy = \"affinity\"\n split_while_moving = true"),
	"server_group.update.auto_revert":      add("server_group", "update {\n auto_revert = true\n}").but(later),
	"server_group.update.max_parallel":     add("server_group", "update {\n max_parallel = 2\n}").but(later),
	"server_group.update.min_healthy_time": add("server_group", "update {\n min_healthy_time = \"1m\"\n}").but(later),

	"keypair.name":       add("keypair", `name = "other"`).but(people),
	"keypair.public_key": swap("AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxv", "AAAAC3NzaC1lZDI1NTE5AAAAIGhlbGxw"),

	"security_group.name":                add("security_group", `name = "other"`).but(people),
	"security_group.description":         add("security_group", `description = "web servers"`).but("for people"),
	"security_group.ingress.protocol":    swap(`protocol = "tcp"`, `protocol = "sctp"`),
	"security_group.ingress.ports":       swap("[80]", "[81]"),
	"security_group.ingress.cidr_blocks": add("ingress", `cidr_blocks = ["10.0.0.0/8"]`),
	"security_group.egress.protocol":     swap(`protocol = "udp"`, `protocol = "sctp"`),
	"security_group.egress.ports":        swap("[443]", "[444]"),
	"security_group.egress.cidr_blocks":  add("egress", `cidr_blocks = ["10.0.0.0/8"]`),

	"security_group.ingress.self":            add("ingress", "self = true"),
	"security_group.ingress.security_groups": add("ingress", "security_groups = [security_group.web]"),
	"security_group.ingress.ip_version":      add("ingress", "ip_version = 4"),
	"security_group.ingress.icmp_type":       swap("icmp_type = 80", "icmp_type = 1"),
	"security_group.ingress.icmp_code":       swap("icmp_type = 80", "icmp_type = 80\nicmp_code = 1"),
	"security_group.egress.self":             add("egress", "self = true"),
	"security_group.egress.security_groups":  add("egress", "security_groups = [security_group.web]"),
	"security_group.egress.ip_version":       add("egress", "ip_version = 4"),
	"security_group.egress.icmp_type":        swap("icmp_type = 43", "icmp_type = 1"),
	"security_group.egress.icmp_code":        swap("icmp_type = 43", "icmp_type = 43\nicmp_code = 1"),

	"snapshot.all_disks": add("snapshot", "all_disks = true"),
	"snapshot.volume":    swap("instance = instance.a", "volume = volume.v"),
	"snapshot.name":      add("snapshot", `name = "other"`).but(people),
	"snapshot.instance": swap("instance = instance.a",
		"instance = instance.b").but("a snapshot stays what it was made of; a new one is a new block"),

	"volume.name": add("volume",
		`name = "other"`).but("the guest knows it by a serial that was made when it was attached"),
	"volume.image":         add("volume", "image = image.j"),
	"volume.source":        add("volume", `source = "v.raw"`),
	"volume.checksum":      add("volume", "source = \"v.raw\"\nchecksum = \"sha256:"+strings.Repeat("a", 64)+"\""),
	"volume.format":        add("volume", "source = \"v\"\nformat = \"raw\""),
	"volume.compression":   add("volume", "source = \"v\"\ncompression = \"gz\""),
	"volume.snapshot":      add("volume", "snapshot = snapshot.s"),
	"volume.source_volume": add("volume", "source_volume = volume.w"),
	"volume.disk":          add("volume", "image = image.j\ndisk = 1"),
	"volume.size":          swap("size = \"10GiB\"\n  # volume", "size = \"20GiB\""),
	"volume.pool":          add("volume", `pool = pool.p`).but("it is the only pool"),
	"volume.in_backups":    add("volume", "in_backups = false").but("it acts on the next backup"),
	"volume.in_replicas":   add("volume", "in_replicas = false").but("it acts on the next round"),

	"volume.iotune.total_bytes_sec": add("volume", "iotune { total_bytes_sec = 5 }"),
	"volume.iotune.read_bytes_sec":  add("volume", "iotune { read_bytes_sec = 5 }"),
	"volume.iotune.write_bytes_sec": add("volume", "iotune { write_bytes_sec = 5 }"),
	"volume.iotune.total_iops_sec":  add("volume", "iotune { total_iops_sec = 5 }"),
	"volume.iotune.read_iops_sec":   add("volume", "iotune { read_iops_sec = 5 }"),
	"volume.iotune.write_iops_sec":  add("volume", "iotune { write_iops_sec = 5 }"),

	"volume.trash_retention": add("volume", `trash_retention = "48h"`).but("the record takes it over"),
	"volume.lifecycle.prevent_destroy": add("volume", "lifecycle {\n prevent_destroy = true\n}").but(
		"it counts when the volume would be deleted"),

	"instance.name":             add("instance", `name = "other"`),
	"instance.flavor":           swap("flavor          = flavor.s", "flavor = flavor.l"),
	"instance.vcpus":            add("instance", `vcpus = 2`),
	"instance.ram":              add("instance", `ram = "2GiB"`),
	"instance.disk":             add("instance", `disk = "20GiB"`),
	"instance.image":            swap("image           = image.i", "image = image.j"),
	"instance.pool":             add("instance", `pool = pool.p`).but("it is the only pool"),
	"instance.zone":             add("instance", `zone = zone.z`),
	"instance.host":             swap("host   = host.h2", "host = host.h1"),
	"instance.group":            swap("group           = server_group.apart", "").but(later),
	"instance.keypair":          swap("keypair         = keypair.k", ""),
	"instance.state":            add("instance", `state = "stopped"`),
	"instance.rescue_image":     add("instance", `rescue_image = image.j`),
	"instance.security_groups":  swap("security_groups = [security_group.web]", "security_groups = []"),
	"instance.user_data":        add("instance", `user_data = "#cloud-config"`),
	"instance.metadata":         add("instance", `metadata = { role = "web" }`),
	"instance.depends_on":       add("instance", `depends_on = [instance.b]`).but(atCreate),
	"instance.locked":           add("instance", `locked = "audit"`),
	"instance.shutdown_timeout": add("instance", `shutdown_timeout = "90s"`),
	"instance.trash_retention":  add("instance", `trash_retention = "48h"`),
	"instance.on_poweroff":      add("instance", `on_poweroff = "leave"`),
	"instance.display":          add("instance", `display = "spice"`),
	"instance.boot_order":       add("instance", `boot_order = ["network", "disk"]`),
	"instance.properties":       add("instance", `properties = { os_type = "windows" }`),
	"instance.cdrom.image":      add("instance", `cdrom { image = image.dvd }`),
	"instance.xml_patch.add":    add("instance", "xml_patch {\n add = \"/domain\"\n xml = \"<title/>\"\n}"),
	"instance.xml_patch.xml":    add("instance", "xml_patch {\n add = \"/domain\"\n xml = \"<pm/>\"\n}"),
	"instance.xml_patch.replace": add("instance",
		"xml_patch {\n replace = \"/domain/cpu\"\n xml = \"<cpu/>\"\n}"),
	"instance.xml_patch.remove":      add("instance", `xml_patch { remove = "/domain/clock" }`),
	"instance.xml_patch.set":         add("instance", "xml_patch {\n set = \"/domain/cpu/@a\"\n value = 1\n}"),
	"instance.xml_patch.value":       add("instance", "xml_patch {\n set = \"/domain/cpu/@a\"\n value = 2\n}"),
	"instance.autostart":             add("instance", `autostart = true`),
	"instance.keypair_user":          add("instance", `keypair_user = "ann"`),
	"instance.device.usb":            add("instance", `device { usb = "046d:c52b" }`),
	"instance.device.disk":           add("instance", `device { disk = "/dev/disk/by-id/a" }`),
	"instance.device.allow_setuid":   add("instance", "device {\nfolder = \"/media\"\nallow_setuid = true\n}"),
	"instance.device.port":           add("instance", "device {\nusb = \"046d:c52b\"\nport = \"1-2\"\n}"),
	"instance.device.sector_size":    add("instance", "device {\ndisk = \"/dev/disk/by-id/a\"\nsector_size = 512\n}"),
	"instance.device.read_only":      add("instance", "device {\nfolder = \"/media\"\nread_only = true\n}"),
	"instance.device.folder":         add("instance", `device { folder = "/media" }`),
	"instance.on_crash":              add("instance", `on_crash = "leave"`),
	"instance.on_io_error":           add("instance", `on_io_error = "resume"`),
	"instance.priority":              add("instance", `priority = 5`),
	"instance.on_host_loss":          add("instance", `on_host_loss = "rebuild"`),
	"instance.nic.network":           swap("network = network.n\n    # nic", "network = network.m"),
	"instance.nic.fixed_ip":          add("nic", `fixed_ip = "10.0.0.99"`),
	"instance.nic.fixed_ipv6":        add("nic", `fixed_ipv6 = "fd00::99"`),
	"instance.nic.extra_ips":         add("nic", `extra_ips = ["10.0.0.98"]`),
	"instance.nic.connected":         add("nic", `connected = false`),
	"instance.nic.vlan":              add("nic", `vlan = 5`),
	"instance.nic.mac":               add("nic", `mac = "52:54:00:12:34:56"`),
	"instance.nic.port_security":     add("nic", `port_security = false`),
	"instance.nic.allowed_addresses": add("nic", `allowed_addresses = ["10.0.0.100"]`),
	"instance.nic.allow":             add("nic", `allow = ["dhcp_server"]`),
	"instance.attach.boot": add("instance",
		"}\ninstance \"c\" {\n flavor = flavor.s\n attach {\n volume = volume.w\n boot = true\n}"),
	"instance.attach.read_only":         swap("{ volume = volume.v }", "{\n volume = volume.v\n read_only = true\n}"),
	"instance.attach.disk_bus":          swap("{ volume = volume.v }", "{\n volume = volume.v\n disk_bus = \"sata\"\n}"),
	"instance.nic.slot":                 add("nic", `slot = 192`),
	"instance.smbios_uuid":              add("instance", `smbios_uuid = "564d1a2b-0102-0304-0506-0708090a0b0c"`),
	"instance.attach.volume":            swap("volume = volume.v", "volume = volume.w"),
	"instance.config_drive.type":        add("instance", "config_drive {\n type = \"configdrive-2\"\n}"),
	"instance.config_drive.format":      add("instance", "config_drive {\n format = \"iso9660\"\n}"),
	"instance.backup.interval":          add("instance", "backup {\n interval = \"24h\"\n}"),
	"instance.backup.all_disks":         add("instance", "backup {\n interval = \"24h\"\n all_disks = true\n}"),
	"instance.backup.keep":              add("instance", "backup {\n interval = \"24h\"\n keep = 2\n}"),
	"instance.backup.pool":              add("instance", "backup {\n interval = \"24h\"\n pool = pool.p\n}"),
	"instance.backup.folder":            add("instance", backupTo+"}"),
	"instance.backup.bucket":            add("instance", "backup {\n interval = \"24h\"\n bucket = bucket.b\n}"),
	"instance.backup.copy_to":           add("instance", backupTo+"copy_to = bucket.b\n}"),
	"instance.backup.encrypt_with":      add("instance", backupTo+"encrypt_with = backup_key.k\n}"),
	"instance.backup.full_every":        add("instance", backupTo+"full_every = 2\n}"),
	"instance.backup.keep_daily":        add("instance", backupTo+"keep_daily = 2\n}"),
	"instance.backup.keep_weekly":       add("instance", backupTo+"keep_weekly = 2\n}"),
	"instance.backup.enabled":           add("instance", backupTo+"enabled = true\n}"),
	"instance.backup.at":                add("instance", backupTo+"at = \"01:00\"\n}"),
	"instance.backup.window":            add("instance", backupTo+"at = \"01:00\"\nwindow = \"4h\"\n}"),
	"instance.backup.time_zone":         add("instance", backupTo+"at = \"01:00\"\ntime_zone = \"Asia/Tokyo\"\n}"),
	"instance.backup.bandwidth":         add("instance", backupTo+"bandwidth = 10\n}"),
	"volume.backup.folder":              add("volume", backupTo+"}"),
	"backup.parallel_per_host":          swap("scheduler {", "backup { parallel_per_host = 2 }\nscheduler {"),
	"backup.parallel_total":             swap("scheduler {", "backup { parallel_total = 2 }\nscheduler {"),
	"instance.backup.verify_budget":     add("instance", backupTo+"verify_budget = 2\n}"),
	"instance.backup.keep_monthly":      add("instance", backupTo+"keep_monthly = 2\n}"),
	"instance.replica.interval":         add("instance", `replica { interval = "1m" }`),
	"instance.replica.quiesce":          add("instance", `replica { quiesce = true }`),
	"instance.replica.compare_interval": add("instance", `replica { compare_interval = "7d" }`),
	"instance.replica.max_age":          add("instance", `replica { max_age = "1h" }`),
	"instance.resize.confirm": add("instance", "resize {\n confirm = \"manual\"\n}").but(
		"it counts for its next resize"),
	"instance.resize.window": add("instance", "resize {\n confirm = \"manual\"\n window = \"1h\"\n}").but(
		"it counts for its next resize"),
	"instance.resize.on_expiry": add("instance",
		"resize {\n confirm = \"manual\"\n on_expiry = \"revert\"\n}").but("it counts for its next resize"),
	"instance.user_data_rebuild_on_change": add("instance", "user_data_rebuild_on_change = true"),

	"instance.ready.agent":               add("instance", "ready { agent = true }"),
	"instance.ready.serial":              add("instance", `ready { serial = "login:" }`),
	"instance.ready.port":                add("instance", "ready { port = 22 }"),
	"instance.ready.http":                add("instance", `ready { http = "/" }`),
	"instance.ready.nic":                 add("instance", "ready {\n port = 22\n nic = \"nic0\"\n}"),
	"instance.ready.timeout":             add("instance", "ready {\n port = 22\n timeout = \"1m\"\n}"),
	"instance.update.auto_revert":        add("instance", "update {\n auto_revert = true\n}"),
	"instance.update.max_parallel":       add("instance", "update {\n max_parallel = 2\n}"),
	"instance.update.min_healthy_time":   add("instance", "update {\n min_healthy_time = \"1m\"\n}"),
	"instance.lifecycle.prevent_destroy": add("instance", "lifecycle {\n prevent_destroy = true\n}"),
	"instance.lifecycle.ignore_changes": add("instance", "lifecycle {\n ignore_changes = [image]\n}").but(
		"it counts for later changes"),
}

// testedSeparately are attributes whose changes have tests of their own, or that are no part of a fleet.
var testedSeparately = regexp.MustCompile(
	`^(variable|output|module|check|moved|removed|state|scheduler|migration)\.|\.(count|for_each)$|^instance\.(adopt\.|ignore_obstacles$)|^network\.|^instance\.(same_host|different_host)$|^instance\.nic\.model$`)

// documentedAttributes reads the tables of docs/reference/language.md, which a test in spec/lang checks against the
// language.
func documentedAttributes(t *testing.T) []string {
	text, err := os.ReadFile("../docs/reference/language.md")
	if err != nil {
		t.Fatal(err)
	}
	kind, nested := "", ""
	begins, inner, row := regexp.MustCompile(`^<!-- attributes: (\w+)`),
		regexp.MustCompile("^`(\\w+)[^`]*\\{ \\.\\.\\. \\}`"), regexp.MustCompile("^\\| `(\\w+)` \\|")
	var all []string
	for line := range strings.Lines(string(text)) {
		if m := begins.FindStringSubmatch(line); m != nil {
			kind, nested = m[1], ""
		} else if strings.HasPrefix(line, "<!-- end") {
			kind = ""
		} else if m := inner.FindStringSubmatch(line); m != nil {
			nested = m[1] + "."
		} else if m := row.FindStringSubmatch(line); m != nil && kind != "" {
			all = append(all, kind+"."+nested+m[1])
		}
	}
	return all
}

// TestNothingWrittenIsIgnored changes every attribute on an existing fleet. Each edit must cause a change or a message
// in the plan, unless attributeEdits explains why not.
func TestNothingWrittenIsIgnored(t *testing.T) {
	k := seal.NewKey()
	load := func(t *testing.T, text string) (s *spec.Spec, told bool) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, diags := lang.Load(t.Context(), dir, lang.Options{})
		if diags.HasErrors() {
			t.Fatal(diags)
		}
		seal.Spec(k, f.Spec)
		return f.Spec, len(diags) > 0
	}
	base, _ := load(t, everything)
	w := newTestFleet(t, base)
	w.converge(base)
	before := w.plan(base, plan.Options{})
	if !before.Empty() || len(before.Errors) > 0 {
		t.Fatalf("before anything is changed: %+v, %+v", before.Changes, before.Errors)
	}
	attributes := documentedAttributes(t)
	if len(attributes) < 100 {
		t.Fatalf("only %d attributes found", len(attributes))
	}
	for _, name := range attributes {
		// The script pool_ceph edits the ceph block.
		if testedSeparately.MatchString(name) || strings.HasPrefix(name, "pool.ceph.") {
			continue
		}
		if strings.HasPrefix(name, "bucket.") || strings.HasPrefix(name, "backup_key.") {
			continue // They act on the next backup; see the script backup_offsite, and the tests of package s3.
		}
		e, ok := attributeEdits[name]
		if !ok && strings.HasPrefix(name, "volume.backup.") {
			continue // The block is that of an instance.
		}
		if !ok {
			t.Errorf("%s: add an example of an edit to attributeEdits", name)
			continue
		}
		t.Run(name, func(t *testing.T) {
			text := strings.Replace(everything, e.old, e.now, 1)
			if text == everything {
				t.Fatalf("%q isn't there", e.old)
			}
			s, told := load(t, text)
			p := w.plan(s, plan.Options{})
			if shown := told || !p.Empty() || len(p.Errors)+len(p.Unplaced) > 0 ||
				summaries(p) != summaries(before); !shown && e.quiet == "" {
				t.Error("it changes nothing, and nothing is said")
			}
		})
	}
}

var toVolumeGroup = swap(`path = "/p"`, "type = \"logical\"\nvolume_group = \"vg0\"")

func summaries(p *plan.Plan) (text string) {
	for _, m := range p.Warnings {
		text += m.Summary + "\n"
	}
	return text
}

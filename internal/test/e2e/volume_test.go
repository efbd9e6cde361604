//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

// withVolumes declares guests that print the contents of each volume they find and write their names to it.
const withVolumes = `
locals {
  look = <<-EOT
    #!/bin/sh
    seen=
    while usleep 500000; do
      for disk in /sys/block/vd*; do
        name='' sectors=''
        { read -r name <$disk/serial; read -r sectors <$disk/size; } 2>/dev/null
        case "$name $seen" in root\ * | config\ * | \ * | *"<$name $sectors>"*) continue ;; esac
        seen="$seen<$name $sectors>"
        was=$(head -c 16 /dev/$(basename $disk) | tr -dc a-z)
        hostname | dd of=/dev/$(basename $disk) conv=notrunc,fsync 2>/dev/null
        echo "volume $name of $sectors sectors was $${was:-blank}" >/dev/ttyS0
      done
    done
  EOT
}

volume "data" {
  size = "32MiB"
  pool = pool.local
}

volume "logs" {
  size = "32MiB"
  pool = pool.local
}

instance "first" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  trash_retention  = "0s"
  shutdown_timeout = "20s"
  user_data        = local.look
  nic { network = network.lan }
  attach { volume = volume.data }
  # more
}
`

// TestVolumes attaches one volume at first boot, then hot-plugs and detaches a second, which is deleted and undeleted.
// The next instance to attach the volumes finds the first guest's data, and its own after a reverted removal.
func TestVolumes(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	const first, second = "instance.first", "instance.second"
	f := newFleet(t, withVolumes)
	f.apply()
	f.hears(f.log(first), `volume data of 65536 sectors was blank`)
	before := f.ticks(first)

	serial := f.serial(first)
	f.edit("instances.np.hcl", "# more", "attach { volume = volume.logs }")
	f.edit("instances.np.hcl", "volume \"data\" {\n  size = \"32MiB\"", "volume \"data\" {\n  size = \"64MiB\"")
	f.edit("instances.np.hcl", "volume \"data\" {", "volume \"data\" {\n  iotune { total_iops_sec = 5000 }")
	f.edit("instances.np.hcl", "volume \"logs\" {", "volume \"logs\" {\n  iotune { read_iops_sec = 4000 }")
	f.apply()
	f.hasIOLimits(first, "total_iops_sec>5000", "read_iops_sec>4000")
	f.run("pool", "usage", "local").ok().says("instance.first", "volume.logs", "image")
	f.hears(serial, `volume data of 131072 sectors was first`)
	f.hears(f.log(first), `volume logs of 65536 sectors was blank`)
	f.edit("instances.np.hcl", "\n  iotune { total_iops_sec = 5000 }", "")
	f.edit("instances.np.hcl", "\n  iotune { read_iops_sec = 4000 }", "")
	f.apply()
	f.hasIOLimits(first)
	f.settled()
	f.edit("instances.np.hcl", "attach { volume = volume.logs }", "# more")
	f.apply()
	f.ranOn(before)
	f.settled()

	const logs = "volume \"logs\" {\n  size = \"32MiB\"\n  pool = pool.local\n}\n"
	f.edit("instances.np.hcl", logs, "")
	f.apply()
	f.write("logs.np.hcl", logs)
	f.run("undelete", "volume.logs").ok()

	host := f.instance(first).HostName
	f.edit("instances.np.hcl", `instance "first"`, `instance "second"`)
	f.write("removed.np.hcl", "removed {\n  from = instance.first\n  destroy = true\n}\n")
	f.edit("instances.np.hcl", "# more", "attach { volume = volume.logs }")
	f.apply()
	f.hears(f.log(second), `volume data of 131072 sectors was first`)
	f.hears(f.log(second), `volume logs of 65536 sectors was first`)
	if now := f.instance(second).HostName; now != host {
		t.Errorf("%s runs on %s and its volumes are on %s", second, now, host)
	}
	f.settled()

	f.edit("instances.np.hcl", `"0s"`, `"1h"`)
	f.apply()
	uuid, written := f.instance(second).UUID, f.marker(second)
	blocks, err := os.ReadFile(filepath.Join(f.dir, "instances.np.hcl"))
	if err != nil {
		t.Fatal(err)
	}
	f.write("instances.np.hcl", "")
	f.apply()
	f.write("instances.np.hcl", string(blocks))
	f.apply()
	if now := f.instance(second).UUID; now != uuid {
		t.Errorf("%s was %s, and is %s after its removal was taken back", second, uuid, now)
	}
	if now := f.marker(second); now != written {
		t.Errorf("its disk was %s and is %s", written, now)
	}
	f.settled() // It has its volumes again.
}

const roaming = `
volume "roams" {
  count = 11
  size  = "32MiB"
  pool  = pool.shared
}

instance "local" {
  name             = "as-long-as-a-host-name-can-be-which-is-sixty-three-letters-long"
  metadata         = { "größe" = "🐋 \"<&>\" 鯨" }
  user_data        = file("long.sh")
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
  # volumes
}
`

// longest returns user data of the maximum length, with its commands at the very end.
func longest() string {
	const first, last = "#!/bin/sh\n", "\nwhile sleep 1; do set /sys/block/vd*; echo has $# disks " +
		">/dev/console; done"
	return first + strings.Repeat("#", spec.MaxUserData-len(first)-len(last)) + last
}

// TestVolumesMoveAlong attaches many volumes to a running guest. A live migration then copies its own disks, while both
// hosts share the volumes. The instance's attributes have their maximum lengths.
func TestVolumesMoveAlong(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, roaming)
	f.write("long.sh", longest()+"#")
	f.run("plan").exits(1).says("64 KiB")
	f.write("long.sh", longest())
	f.apply()
	f.ticks(onLocal)
	var volumes strings.Builder
	for i := range 11 {
		fmt.Fprintf(&volumes, "  attach { volume = volume.roams[%d] }\n", i)
	}
	f.edit("instances.np.hcl", "  # volumes\n", volumes.String())
	f.apply()
	f.hears(f.log(onLocal), `has 12 disks`)
	before, was := f.ticks(onLocal), f.instance(onLocal)
	f.drain(strings.TrimPrefix(was.HostName, "kvm"))
	f.apply()
	f.ranOn(before)
	now := f.instance(onLocal)
	if now.HostName == was.HostName {
		t.Errorf("it is still on %s", now.HostName)
	}
	if disks := f.lab.Virsh(now.HostName, "domblklist", now.Domain); strings.Count(disks,
		f.lab.Shared.Inside+"/np-") != 11 {
		t.Errorf("its volumes aren't where they were:\n%s", disks)
	}
	f.settled()
}

const readOnlyVolumes = `
volume "data" {
  count = 2
  size  = "32MiB"
  pool  = pool.shared
}

instance "local" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  attach {
    volume    = volume.data[0]
    read_only = true
  }
  # more
}
`

// TestReadOnlyVolumes gives a guest one at its boot and plugs in another. They are copied, and migrate with it.
func TestReadOnlyVolumes(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, readOnlyVolumes)
	f.apply()
	f.edit("instances.np.hcl", "# more", "attach {\n volume = volume.data[1]\n read_only = true\n}")
	f.apply()
	f.write("snapshot.np.hcl", `snapshot "data" { volume = volume.data[1] }`)
	f.apply()
	f.run("migrate", "-auto-approve", onLocal).ok()
	now := f.instance(onLocal)
	disks := f.lab.Virsh(now.HostName, "qemu-monitor-command", "--hmp", now.Domain, "info", "block")
	if strings.Count(disks, "-volume.qcow2 (qcow2, read-only)") != 2 {
		t.Errorf("QEMU doesn't have both volumes read-only:\n%s", disks)
	}
	f.settled()
}

//go:build lab

package e2e

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/spec"
)

const dataVolume = `
volume "data" {
  size = "1MiB"
  pool = pool.local
}
`

// onController declares a guest whose root disk and volume are on one controller.
const onController = dataVolume + `
instance "%s" {
  vcpus            = 1
  ram              = "192MiB"
  image            = image.%s
  pool             = pool.local
  shutdown_timeout = "1s"
  properties       = { hw_machine_type = %q, hw_firmware_type = %q, hw_disk_bus = %q, hw_scsi_model = %q }
  config_drive { type = "none" }
  attach {
    volume   = volume.data
    disk_bus = %q
  }
}
`

// TestFirmwareBootsFromControllers goes through each machine, firmware and controller that the language has. Either
// validate objects, or the firmware reads the loader.
func TestFirmwareBootsFromControllers(t *testing.T) {
	tier.Of(t, tier.All)
	all := newLinuxFleet(t, 1, "")
	all.counter()
	for _, machine := range []string{"q35", "pc"} {
		for _, firmware := range []struct{ name, image, loaded string }{
			{"bios", "counter", "novaplan-guest: "}, {"uefi", "linux", `BdsDxe: starting Boot\w+ "UEFI `},
		} {
			for _, c := range spec.Controllers() {
				name := fmt.Sprintf("%s-%s-%s", machine, firmware.name, c)
				t.Run(name, func(t *testing.T) {
					f, model, volumeBus := all.in(t), "virtio-scsi", c.Bus
					if c.Model != "" {
						model = c.Model
					} else if c.Bus == "usb" {
						volumeBus = "virtio"
					}
					f.write("instances.np.hcl",
						fmt.Sprintf(onController, name, firmware.image, machine, firmware.name, c.Bus, model, volumeBus))
					switch {
					case machine == "q35" && c.Bus == "ide":
						f.run("validate").exits(1).says("SATA instead")
					case !spec.FirmwareBoots(map[string]string{
						"hw_firmware_type": firmware.name, "hw_disk_bus": c.Bus, "hw_scsi_model": model,
					}):
						f.run("validate").ok().says("The firmware can't boot from this controller")
					default:
						f.apply()
						f.hears(f.log("instance."+name), firmware.loaded)
						f.write("instances.np.hcl", dataVolume) // The next guest would otherwise look like this one renamed.
						f.apply()
					}
				})
			}
		}
	}
}

// movedIn declares a guest that keeps telling its UUID, the slots of its cards, and its volumes' sizes in sectors.
const movedIn = `
volume "v" {
  count = 2
  size  = "1MiB"
  pool  = pool.shared
}
instance "erp" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  smbios_uuid      = "564d1a2b-0102-0304-0506-0708090a0b0c"
  shutdown_timeout = "60s"
  user_data        = <<-EOT
    #!/bin/sh
    while sleep 1; do
      read -r line </sys/class/dmi/id/product_uuid
      for slot in 160 192; do
        read -r at </sys/bus/pci/slots/$slot/address
        read -r mac <$(echo /sys/bus/pci/devices/$at.0/virtio*/net/*/address) && line="$line $slot=$mac"
      done 2>/dev/null
      for disk in /sys/block/sd? /sys/block/vdb; do # The config drive is read-only, and may have either name.
        read -r ro <$disk/ro && [ $ro = 0 ] && read -r size <$disk/size && line="$line $size"
      done 2>/dev/null
      echo "found $line end"
    done >/dev/console 2>&1 &
  EOT
  attach {
    volume   = volume.v[0]
    disk_bus = "scsi"
  }
  nic {
    network = network.lan
    mac     = "00:50:56:00:00:01"
    slot    = 192
  }
  nic {
    network = network.lan
    mac     = "00:50:56:00:00:02"
    slot    = 160
  }
  %s
}
`

// TestForeignHardwareStays follows a guest's UUID, slots and SCSI volume through hot-plugging, a live migration and the
// death of its host. udev names a card after the slot that this guest reads.
func TestForeignHardwareStays(t *testing.T) {
	tier.Of(t, tier.All)
	const (
		erp   = "instance.erp"
		found = "found 564d1a2b-0102-0304-0506-0708090a0b0c 160=00:50:56:00:00:02 192=00:50:56:00:00:01 "
	)
	f := newLinuxFleet(t, 2, fmt.Sprintf(movedIn, ""))
	f.drain("2")
	f.apply()
	f.hears(f.log(erp), found+"2048 end")
	f.write("instances.np.hcl", fmt.Sprintf(movedIn, "attach { volume = volume.v[1] }\nnic { network = network.lan }"))
	f.apply()
	f.hears(f.serial(erp), found+"2048 2048 end")

	f.edit("instances.np.hcl", `"1MiB"`, `"2MiB"`)
	f.apply()
	f.drain("1")
	f.apply()
	f.hears(f.serial(erp), found+`\d+ 4096 end`)
	f.settled()

	f.drain()
	f.hurry()
	f.lab.KillHost("kvm2")
	f.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain" : "active"`, `each.key == "2" ? "fenced" : "active"`)
	f.apply()
	f.hears(f.serial(erp), found+"4096 4096 end")
}

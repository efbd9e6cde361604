//go:build lab

package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// markOffset is in the unused part of OVMF's variables.
const markOffset = 40000

func (f *fleet) variablesFile(address string) string {
	in := f.instance(address)
	return filepath.Join(f.nvramFolder(in.HostName), in.Domain+"_VARS.fd")
}

func (f *fleet) markVariables(address, mark string) {
	file, err := os.OpenFile(f.variablesFile(address), os.O_WRONLY, 0)
	f.must(err)
	defer file.Close()
	_, err = file.WriteAt([]byte(mark), markOffset)
	f.must(err)
}

// TestAdoptedFirmware follows the variables and the TPM of an adopted guest with the hardware of Windows 11. It stays
// off, because its firmware would clear the marks.
func TestAdoptedFirmware(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const address, id = "instance.win", "0c0c0c0c-0000-4000-8000-000000000011"
	f := newCounterFleet(t, 2, "")
	f.lab.Exec("kvm1", "qemu-img", "create", "-f", "qcow2", "/srv/shared/win.qcow2", "8M")
	definition := filepath.Join(t.TempDir(), "win.xml")
	f.must(os.WriteFile(definition, []byte(`<domain type="qemu"><name>win</name><uuid>`+id+`</uuid>
<memory unit="MiB">128</memory><os firmware="efi"><type machine="q35">hvm</type></os><features><acpi/></features>
<devices>
<tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm><disk type="file"><driver type="qcow2"/>
<source file="/srv/shared/win.qcow2"/><target dev="vda"/></disk></devices></domain>`), 0o600))
	f.lab.Virsh("kvm1", "define "+definition+"; start --paused win; destroy win")
	f.write("instances.np.hcl", `
flavor "win" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "8MiB"
}
instance "win" {
  adopt { uuid = "`+id+`" }
  flavor = flavor.win
  state  = "stopped"
}`)
	f.apply()
	identity := f.tpmIdentity("kvm1", id)
	check := func(after, host, mark string) {
		t.Helper()
		f.lab.Virsh(host, "start --paused win; destroy win")
		same(f, "the TPM after "+after, f.tpmIdentity(host, id), identity)
		if content, err := os.ReadFile(f.variablesFile(address)); !bytes.Contains(content, []byte(mark)) {
			t.Fatalf("after %s its variables lack %s: %v", after, mark, err)
		}
	}
	f.markVariables(address, "MARK-1")
	f.run("snapshot", "-all-disks", "-name", "all", "-auto-approve", address).ok()
	f.markVariables(address, "MARK-2")
	f.run("restore", "-snapshot", "all", "-auto-approve", address).ok().says("TPM state of the snapshot")
	check("a restore", "kvm1", "MARK-1")
	f.run("revert", "-auto-approve", address).ok()
	check("a revert", "kvm1", "MARK-2")

	f.markVariables(address, "MARK-3")
	f.apply()
	f.markVariables(address, "MARK-4")
	f.hurry()
	f.lab.KillHost("kvm1")
	const alive, dead = `contains(var.drain, each.key) ? "drain" : "active"`, `each.key == "1" ? "fenced" : "active"`
	f.edit("hosts.np.hcl", alive, dead)
	f.apply().says("UEFI variables and TPM state from a copy")
	check("an evacuation", "kvm2", "MARK-3")

	f.lab.StartLibvirtd("kvm1")
	f.edit("hosts.np.hcl", dead, alive)
	f.apply()
	f.must(os.RemoveAll(f.tpmFolder("kvm1", id)))
	f.run("migrate", "-auto-approve", address).ok().says("reboot -firmware")
	check("a cold move", "kvm1", "MARK-3")
}

// firmwareScenarios bring the state of a TPM to a host that lacks it. The guests have too little memory for UEFI.
func firmwareScenarios() []killScenario {
	identity := func(k *trial) []string {
		in := k.instance(trialDB)
		return k.tpmIdentity(in.HostName, in.UUID)
	}
	has := inTurn(
		has(made, attachment, backsUp, "pool.local", "pool.shared", "# more", `properties = { hw_tpm_version = "2.0" }`),
		func(k *trial) { k.tpm = identity(k) })
	keeps := func(k *trial) { same(k.fleet, "its TPM", identity(k), k.tpm) }
	loses := func(k *trial) { k.must(os.RemoveAll(k.tpmFolder(k.hosts[0].Name, k.instance(trialDB).UUID))) }
	return []killScenario{
		{name: "evacuate-tpm", sequence: "evacuate migrate", from: "tpm", then: inTurn(keeps, unfences),
			prepare: after(has, fences)("apply")},
		{name: "unshelve-tpm", sequence: "unshelve create", from: "tpm", then: keeps,
			prepare: after(has, turns("running", "shelved"), applies, loses, turns("shelved", "running"))("apply")},
		{name: "restore-tpm", sequence: "backup rebuild", from: "tpm", then: keeps,
			prepare: after(has, marks, runs("backup", trialDB), works, goesBack("root"))("restore", trialDB)},
	}
}

//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const sealed = `
flavor "sealed" {
  vcpus       = 1
  ram         = "128MiB"
  disk        = "128MiB"
  extra_specs = { "hw:tpm_version" = "2.0" }
}
instance "sealed" {
  flavor           = flavor.sealed
  image            = image.linux
  pool             = pool.shared
  state            = "running"
  shutdown_timeout = "1s"
  backup {
    interval = "24h"
    pool     = pool.shared
  }
}
`

// TestTPM follows one TPM through moves, the loss of its domain, the trash and a backup. Each way begins with no copy
// of the state on the other host.
func TestTPM(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const address = "instance.sealed"
	f := newCounterFleet(t, 2, sealed)
	f.apply()
	in := f.instance(address)
	identity := f.tpmIdentity(in.HostName, in.UUID)
	remove := func(host string) {
		if err := os.RemoveAll(f.tpmFolder(host, in.UUID)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(after string, moved bool) {
		t.Helper()
		before := in.HostName
		in = f.instance(address)
		if in.HostName != before != moved {
			t.Fatalf("after %s it is on %s, and was on %s", after, in.HostName, before)
		}
		same(f, "power after "+after, strings.Fields(f.lab.Virsh(in.HostName, "domstate", in.UUID)), []string{"running"})
		same(f, "the TPM after "+after, f.tpmIdentity(in.HostName, in.UUID), identity)
		if moved {
			remove(before)
		}
	}
	f.run("migrate", "-auto-approve", address).ok()
	check("a live move", true)
	f.run("backup", address).ok()

	f.edit("instances.np.hcl", "running", "stopped")
	f.apply()
	f.drain(strings.TrimPrefix(in.HostName, "kvm"))
	f.apply()
	f.drain()
	f.edit("instances.np.hcl", "stopped", "running")
	f.apply()
	check("a drain while it was off", true)

	f.lab.Virsh(in.HostName, "destroy "+in.UUID+"; undefine "+in.UUID)
	f.apply()
	check("the loss of its domain", false)

	f.write("instances.np.hcl", "")
	f.apply()
	f.write("instances.np.hcl", sealed)
	f.run("undelete", "-auto-approve", address).ok()
	check("the trash", false)

	f.lab.Virsh(in.HostName, "destroy", in.UUID)
	remove(in.HostName)
	f.run("restore", "-auto-approve", address).ok()
	f.apply()
	check("a restore", false)

	f.run("migrate", "-cold", "-auto-approve", address).ok()
	same(f, "the TPM after a cold move", f.tpmIdentity(f.instance(address).HostName, in.UUID), identity)
	f.write("instances.np.hcl", "")
	f.apply()
	f.run("trash", "purge", "-all", "-confirm", "e2e").ok()
	for _, host := range []string{"kvm1", "kvm2"} {
		left, _ := filepath.Glob(filepath.Join(f.tpmFolder(host, in.UUID), "*", "*.permall"))
		same(f, "left after a purge", left, nil)
	}
	f.startWindows11()
}

func (f *fleet) tpmFolder(host, id string) string {
	return filepath.Join(filepath.Dir(f.lab.Host(host).Local.Outside), "swtpm", id)
}

// tpmIdentity returns the public endorsement key from the certificate in a TPM's state. The rest changes at every boot.
func (f *fleet) tpmIdentity(host, id string) []string {
	f.t.Helper()
	content, err := os.ReadFile(filepath.Join(f.tpmFolder(host, id), "tpm2", "tpm2-00.permall"))
	f.must(err)
	return f.endorsementKey(content)
}

func (f *fleet) endorsementKey(content []byte) []string {
	f.t.Helper()
	_, key, _ := bytes.Cut(content, []byte("\x30\x82\x01\x0a\x02\x82\x01\x01\x00")) // begins an RSA key of 2048 bits
	if len(key) < 256 {
		f.t.Fatal("the state of the TPM has no endorsement key")
	}
	return []string{fmt.Sprintf("%x", key[:256])}
}

// startWindows11 starts the hardware of the manual's example, with smaller sizes and without its ISOs and NIC.
func (f *fleet) startWindows11() {
	page, err := os.ReadFile("../../../docs/guests/systems.md")
	example := regexp.MustCompile("flavor \"win11\"[^`]*").Find(page)
	if example == nil {
		f.t.Fatalf("the manual has no example: %v", err)
	}
	f.write("instances.np.hcl", strings.NewReplacer("4GiB", "256MiB", "64GiB", "128MiB",
		"cdrom { image = image.windows }", "image = image.linux",
		"cdrom { image = image.virtio }", "pool = pool.local",
		"nic { network = network.lan }", "").Replace(string(example)))
	f.apply()
	in := f.instance("instance.desktop")
	text := f.lab.Virsh(in.HostName, "dumpxml "+in.UUID+"; destroy "+in.UUID)
	for _, want := range []string{"<tpm model='tpm-crb'>", "version='2.0'", "secure='yes'", "<smm state='on'"} {
		if !strings.Contains(text, want) {
			f.t.Errorf("no %s in\n%s", want, text)
		}
	}
}

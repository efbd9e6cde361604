//go:build lab

package e2e

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestMovesThereAndBack migrates a UEFI guest on local storage away and back, first live and then cold. Its data and
// UEFI variables must survive, although the backing image has another name on the other host. No file name is ever
// reused, so late deletions, which libvirt can't prevent, find nothing to delete.
func TestMovesThereAndBack(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	shared, local, _ := strings.Cut(pair, "instance \"local\" {")
	local = strings.NewReplacer("flavor.tiny", "flavor.uefi", "image.linux", "image.uefi").Replace(local)
	pair := shared + "instance \"local\" {\n  config_drive { format = \"iso9660\" }" + local // a CD-ROM moves too
	f := newLinuxFleet(t, 2, pair)
	f.uefi()
	f.drain("2")
	f.burn("kvm2")
	f.apply()
	before := f.ticks(onLocal)
	f.hears(f.log(onLocal), `firmware: uefi`)
	kept := f.nvram(onLocal)
	var had []string
	move := func(from string) {
		t.Helper()
		for _, file := range f.files() {
			if !slices.Contains(had, file) {
				had = append(had, file)
			}
		}
		f.drain(from)
		f.apply()
		f.settled()
		if now := f.nvram(onLocal); !bytes.Equal(now, kept) {
			t.Errorf("moved from kvm%s: what its UEFI keeps is not what it was", from)
		}
	}
	move("1")
	f.whole(isLocal, onShared, onLocal)
	move("2")
	f.whole(isLocal, onShared, onLocal)
	f.ranOn(before)
	f.deleteLate(had)
	f.ranOn(before)
	f.hurried(func() { move("1") })
	f.ranOn(before)
	move("2")

	f.edit("instances.np.hcl", "instance \"local\" {", "instance \"local\" {\n  state            = \"stopped\"")
	f.apply()
	move("1")
	move("2")
	f.deleteLate(had)
	f.edit("instances.np.hcl", "\"stopped\"", "\"running\"")
	f.apply()
	f.whole(isLocal, onShared, onLocal)
	if after := f.ticks(onLocal)[onLocal]; after.Boots != before[onLocal].Boots+1 {
		t.Errorf("it booted %d times before and %d times now: its disk is another one",
			before[onLocal].Boots, after.Boots)
	}
	f.drain()
	f.stuck(onShared)
	f.pinned(onShared)
}

// stuck migrates a guest too slowly to finish in time. It keeps running on the source, and the next plan is empty.
func (f *fleet) stuck(address string) {
	f.t.Helper()
	before, host := f.ticks(address), f.instance(address).HostName
	f.write("migration.np.hcl", "migration {\n  bandwidth = 1\n  timeout   = \"2s\"\n}\n")
	f.apply()
	f.run("migrate", address).exits(1).says("not done after 2s")
	f.ranOn(before)
	if now := f.instance(address); now.HostName != host || now.State != "running" {
		f.t.Errorf("it ran on %s and is %s on %s", host, now.State, now.HostName)
	}
	f.settled()
	f.write("migration.np.hcl", "")
	f.apply()
}

// pinned pins an instance to the other host, which live-migrates it.
func (f *fleet) pinned(address string) {
	f.t.Helper()
	before, other := f.ticks(address), "1"
	if f.instance(address).HostName == "kvm1" {
		other = "2"
	}
	f.edit("instances.np.hcl", `instance "shared" {`, "instance \"shared\" {\n  host = host.kvm[\""+other+"\"]")
	f.run("plan").says("->  "+address, "kvm"+other+"  live")
	f.apply()
	f.ranOn(before)
	if now := f.instance(address).HostName; now != "kvm"+other {
		f.t.Errorf("it is pinned to kvm%s and is on %s", other, now)
	}
	f.settled()
}

// hurried migrates guests too slowly to finish within a command's timeout. After 3 seconds the shared guest switches to
// post-copy, and the local one is paused until it has moved.
func (f *fleet) hurried(move func()) {
	f.t.Helper()
	file := filepath.Join(f.dir, "migration.np.hcl")
	text := "migration {\n  bandwidth  = 1\n  timeout    = \"3s\"\n  on_timeout = \"post-copy\"\n}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	began := time.Now()
	move()
	f.t.Logf("hurried after %s", time.Since(began))
	if err := os.Remove(file); err != nil {
		f.t.Fatal(err)
	}
}

// nvram returns an instance's UEFI variable store.
func (f *fleet) nvram(address string) []byte {
	f.t.Helper()
	in := f.instance(address)
	kept, err := os.ReadFile(filepath.Join(f.nvramFolder(in.HostName), in.Domain+"_VARS.fd"))
	if err != nil {
		f.t.Fatal(err)
	}
	return kept
}

// burn retires the image's first file name on a host, so that this host caches it under a different name from the
// others.
func (f *fleet) burn(host string) {
	f.t.Helper()
	image, err := os.ReadFile(f.lab.GuestImage())
	if err != nil {
		f.t.Fatal(err)
	}
	name := fmt.Sprintf("np-image-%x.ok", sha256.Sum256(image))
	if err := os.WriteFile(filepath.Join(f.lab.Host(host).Local.Outside, name), make([]byte, 1024), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// deleteLate sends the deletions of all those files on local storage again.
func (f *fleet) deleteLate(files []string) {
	f.t.Helper()
	sent := 0
	for _, file := range files {
		host, name, _ := strings.Cut(file, " ")
		if host == "shared" {
			continue
		}
		sent++
		inside := filepath.Join(f.lab.Host(host).Local.Inside, name)
		if out, err := f.lab.TryVirsh(host, "vol-delete", inside); err == nil {
			f.t.Errorf("%s: %s was there again\n%s", host, inside, out)
		}
	}
	if sent == 0 {
		f.t.Error("there was nothing to delete")
	}
}

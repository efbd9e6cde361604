//go:build lab

package labtest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestTraits checks that each trait takes effect, since tests that rely on one would also pass without it.
func TestTraits(t *testing.T) {
	tier.Of(t, tier.All)
	lab := Up(t, 4,
		Traits("kvm1", "lang=de", "user=libvirt-qemu", "clock=+800d", "var=64M", "shared=squash"),
		Traits("kvm2", "release=bullseye", "lang=de", "names=none", "pool=ro"),
		Traits("kvm3", "release=trixie", "lang=de", "without=nwfilter+secret", "shared=refuse"),
		Traits("kvm4", "release=trixie", "shared=squash"))
	lab.Boot("kvm1", Guest{Name: "web", Counter: true})
	year := time.Now().Year()
	for _, c := range []struct{ host, command, want string }{
		{"kvm1", "virsh pool-info none", "nicht gefunden"},
		{"kvm1", "stat -c %U /proc/$(cat /run/libvirt/qemu/web.pid)", "^libvirt-qemu"},
		{"kvm1", "head -1 /var/log/libvirt/qemu/web.log", fmt.Sprintf("^(%d|%d)-", year+2, year+3)},
		{"kvm1", "fallocate -l 64M /var/lib/libvirt/images/big", "No space left"},
		{"kvm1", "echo seen >/srv/shared/f; chown root /srv/shared/f", "not permitted"},
		{"kvm2", "libvirtd --version", ` 7\.0\.`},
		{"kvm2", "virsh pool-info none", "nicht gefunden"},
		{"kvm2", "virsh -q hostname; getent hosts kvm1", `^kvm2\.example\.org\s*$`},
		{"kvm2", "touch /var/lib/libvirt/images/f", "Read-only"},
		{"kvm3", "libvirtd --version", ` 11\.3\.`},
		{"kvm3", "virsh pool-info none", "nicht gefunden"},
		{"kvm3", "virsh nwfilter-list || virsh secret-list || echo neither", "neither"},
		{"kvm3", "ls /srv/shared", "Permission denied"},
		{"kvm4", "cat /srv/shared/f", "^seen"},
	} {
		got := lab.Exec(c.host, "env", "LC_ALL=C", "sh", "-c", "exec 2>&1; "+c.command+"; true")
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: %s: got %q, want %s", c.host, c.command, got, c.want)
		}
	}
	lab.SetTraits("kvm2")
	lab.Exec("kvm2", "touch", "/var/lib/libvirt/images/f")

	// The guest keeps the small disk busy, and bindfs outlives libvirtd.
	lab.CrashLibvirtd("kvm1")
	lab.mustDo("down")
	waitUntil(t, func() bool {
		loops, err := exec.CommandContext(t.Context(), "losetup", "--list").Output()
		return err == nil && !strings.Contains(string(loops), "/"+lab.Name+"/")
	})
}

func TestBadOptions(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	for line, want := range map[string]string{
		"up -host kvm1":                      "write HOST:TRAIT",
		"up -host":                           "needs a value",
		"up -host kvm1:language=de":          "unknown trait 'language=de'",
		"up -host kvm1:release=sid":          "write release=bullseye|trixie|",
		"up -host kvm1:without=secret+qemu":  "from interface, network",
		"up -host kvm1:clock=10":             "as in clock=+10m",
		"up -host kvm1:proxy=yes":            "without a value",
		"up -host kvm1:clock=+1m,clock=+2m":  "clock is given twice",
		"up -host kvm1:proxy -host kvm1:kvm": "join its traits",
		"up -host kvm1:proxy lang=de":        "not 'lang=de'",
		"up -host kvm4:proxy":                "add -n 4",
		"up -host kvm1:var=64M":              "var can't change",
		"up -virt-type xen":                  "use auto, kvm or qemu",
		"up -virt-type kvm":                  "runs with qemu",
		"start-host kvm1 -host kvm1:proxy":   "has no option -host",
		"cut kvm1 -migration-net":            "has no migration network",
		"stale kvm1":                         "has no proxy",
		"stale kvm1 qemu":                    "name storage or secret",
		"release sid":                        "there are bullseye, trixie",
	} {
		words := strings.Fields(line)
		if _, err := lab.Do(t.Context(), words[0], words[1:]...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestMigrationNet(t *testing.T) {
	tier.Of(t, tier.All)
	lab := Up(t, 2, MigrationNet())
	kvm1, kvm2 := Machine{Netns: lab.Hosts[0].Netns}, lab.Hosts[1]
	reaches := func(address string, within time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		conn, err := kvm1.Dial(ctx, "tcp", address+":16509")
		return err == nil && conn.Close() == nil
	}
	waitUntil(t, func() bool { return reaches(kvm2.MigrationAddress, patience) })
	lab.CutMigrationNet("kvm2")
	if reaches(kvm2.MigrationAddress, 300*time.Millisecond) || !reaches(kvm2.Address, patience) {
		t.Error("the wrong network is cut")
	}
	lab.JoinMigrationNet("kvm2")
	waitUntil(t, func() bool { return reaches(kvm2.MigrationAddress, patience) })
}

// A restart breaks one driver, and only for the connections that were open.
func TestStale(t *testing.T) {
	tier.Of(t, tier.All)
	lab := Up(t, 1, Traits("kvm1", "proxy"))
	for _, driver := range []string{"storage", "secret"} {
		conn, err := net.Dial("tcp", strings.Split(lab.Hosts[0].URI, "/")[2])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		rpc := golibvirt.NewWithDialer(dialers.NewAlreadyConnected(conn))
		if err := rpc.Connect(); err != nil {
			t.Fatal(err)
		}
		lab.Stale("kvm1", driver)
		for name, call := range map[string]func() (int32, error){
			"storage": rpc.ConnectNumOfStoragePools, "secret": rpc.ConnectNumOfSecrets, "qemu": rpc.ConnectNumOfDomains,
		} {
			if _, err := call(); (err != nil) != (name == driver) {
				t.Errorf("after %s restarted, a call to %s: %v", driver, name, err)
			}
		}
	}
}

// TestKVMProbe gives the probe a QEMU that emulates in place of KVM and one that hangs, so that both answers are tested
// on any machine. The second question must be answered from the cache.
func TestKVMProbe(t *testing.T) {
	tier.Of(t, tier.All)
	const script = `set -euo pipefail
		source ../../../examples/lab/lib/process.sh
		source ../../../examples/lab/lib/kvm.sh
		LAB_ROOT=$1 PATH=$1:$PATH KVM_BOOT_SECONDS=$2 guest=$3
		kvm_opens() { true; }
		command_guest() { echo "$guest"; }
		best_virt_type
		guest_boots_with_kvm() { echo probed again; }
		best_virt_type`
	for _, c := range []struct{ qemu, seconds, want string }{
		{`shift 2; exec /usr/bin/qemu-system-x86_64 "$@" -cpu max`, "120", "kvm\nkvm\n"},
		{"exec sleep 600", "0.2", "qemu\nqemu\n"},
	} {
		root := t.TempDir()
		err := os.WriteFile(filepath.Join(root, "qemu-system-x86_64"), []byte("#!/bin/sh\n"+c.qemu), 0o700)
		if err != nil {
			t.Fatal(err)
		}
		image := shared.Get(t).GuestImage()
		out, err := exec.CommandContext(t.Context(), "bash", "-c", script, "probe", root, c.seconds, image).Output()
		if err != nil || string(out) != c.want {
			t.Errorf("%s: got %q, %v, want %q", c.qemu, out, err, c.want)
		}
	}
}

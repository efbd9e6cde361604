//go:build lab

package labtest

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestMachine connects from a machine to a host's libvirtd, with each fault of the network and without.
func TestMachine(t *testing.T) {
	tier.Of(t, tier.All)
	home, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	lab := Up(t, 1)
	host := lab.Hosts[0]
	m := lab.Machine("desk", 210)
	reaches := func(want bool, when string) {
		t.Helper()
		patience := map[bool]time.Duration{true: patience, false: 500 * time.Millisecond}[want]
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		conn, err := m.Dial(ctx, "tcp", host.Address+":16509")
		if (err == nil) != want {
			t.Errorf("%s: %v", when, err)
		}
		if err == nil {
			if from := conn.LocalAddr().String(); !strings.HasPrefix(from, m.Address+":") {
				t.Errorf("%s: connected from %s, want %s", when, from, m.Address)
			}
			conn.Close()
		}
	}
	reaches(true, "at first")
	for name, fault := range map[string]func(...string){"deaf": m.DropFrom, "mute": m.DropTo, "parted": m.Partition} {
		fault(host.Address)
		reaches(false, name)
		m.Heal()
		reaches(true, "no longer "+name)
	}
	m.Unplug()
	reaches(false, "unplugged")
	m.Plug()
	reaches(true, "plugged")
	if net, err := os.Readlink("/proc/self/ns/net"); err != nil || net != home {
		t.Errorf("this process lived in %s and lives in %s (%v)", home, net, err)
	}
}

// TestDisk freezes a disk under a process that writes; it ends when the disk is thawed.
func TestDisk(t *testing.T) {
	tier.Of(t, tier.All)
	lab := Up(t, 1)
	m := lab.Machine("desk", 210)
	disk := lab.Disk(16)
	write := func(ctx context.Context) *exec.Cmd {
		line := append(disk.CommandPrefix(m), "dd", "if=/dev/zero", "of="+disk.Path+"/file",
			"bs=1k", "count=1", "conv=fsync")
		return exec.CommandContext(ctx, line[0], line[1:]...)
	}
	if out, err := write(t.Context()).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	disk.Freeze()
	hangs := write(t.Context())
	if err := hangs.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- hangs.Wait() }()
	select {
	case err := <-ended:
		t.Errorf("a write to a frozen disk ended: %v", err)
	case <-time.After(500 * time.Millisecond):
	}
	disk.Thaw()
	if err := <-ended; err != nil {
		t.Errorf("a write to a thawed disk: %v", err)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil || strings.Contains(string(mounts), disk.Path) {
		t.Errorf("the machine sees the disk (%v)", err)
	}
}

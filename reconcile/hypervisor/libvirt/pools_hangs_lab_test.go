//go:build lab

package libvirt_test

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// signalShare sends a signal to the FUSE processes through which a host of the lab reaches its squashed share.
func signalShare(t *testing.T, host labtest.Host, signal syscall.Signal) {
	pids, err := exec.Command("ip", "netns", "pids", host.Netns).Output()
	must(t, err)
	for text := range strings.FieldsSeq(string(pids)) {
		if name, _ := os.ReadFile("/proc/" + text + "/comm"); string(name) == "bindfs\n" {
			pid, _ := strconv.Atoi(text)
			must(t, syscall.Kill(pid, signal))
		}
	}
}

// A server meets the hang first. Each later command learns of it from the server's probe, and starts a new pool.
func TestHungShareSparesOtherPools(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "lang=de", "shared=squash"))
	kvm := lab.Hosts[0]
	nas, local := hypervisor.Pool{Path: lab.Shared.Inside, Shared: true}, hypervisor.Pool{Path: kvm.Local.Inside + "/new"}
	server := openHost(t, kvm.Name, kvm.URI)
	_, err := server.EnsurePool(t.Context(), nas)
	must(t, err)
	onShare := defineWithData(t, server, nas, 1<<20)

	signalShare(t, kvm, syscall.SIGSTOP)
	defer signalShare(t, kvm, syscall.SIGCONT)
	_, err = server.ListVolumes(t.Context(), nas)
	wantFault(t, err, hypervisor.PoolHung)
	wantFault(t, server.StartDomain(t.Context(), onShare.UUID), hypervisor.PoolHung)

	for range 3 {
		command := openHost(t, kvm.Name, kvm.URI)
		command.(interface {
			ProbePools(context.Context, []hypervisor.Pool)
		}).ProbePools(t.Context(), []hypervisor.Pool{local, nas})
		_, err = command.ListVolumes(t.Context(), nas)
		wantFault(t, err, hypervisor.PoolHung)
		_, err = command.EnsurePool(t.Context(), local)
		must(t, err)
		createDisk(t, command, local, "")
	}

	signalShare(t, kvm, syscall.SIGCONT)
	eventually(t, "the share is used again", func() bool {
		_, err := server.ListVolumes(t.Context(), nas)
		return err == nil
	})
	if left := lab.Virsh(kvm.Name, "pool-list", "--all", "--name"); len(strings.Fields(left)) != 2 {
		t.Errorf("want only the two pools: %s", left)
	}
}

// The share hangs while a backup is compressed into it. The copy is cancelled, and then its controller is replaced by
// one that knows nothing of it.
func TestCopierOnHungShareLeavesDomainsListed(t *testing.T) {
	tier.Of(t, tier.All)
	t.Run("in a subfolder", func(t *testing.T) { hangUnderCopier(t, "/np-backup-db-00000001") })
	t.Run("at the top", func(t *testing.T) { hangUnderCopier(t, "") })
}

func hangUnderCopier(t *testing.T, subfolder string) {
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "shared=squash"))
	kvm, id := lab.Hosts[0], uuid.NewString()
	const size = 32 << 20
	folder := hypervisor.Pool{Path: lab.Shared.Inside + subfolder, Shared: true}
	from := kvm.Local.Inside + "/copy"
	lab.Exec(kvm.Name, "sh", "-c",
		`head -c 32M /dev/urandom >"$0.raw" && qemu-img convert -O qcow2 "$0.raw" "$0"`, from)
	first := openHost(t, kvm.Name, kvm.URI)
	_, err := first.EnsurePool(t.Context(), folder)
	must(t, err)
	file := hypervisor.VolumeSpec{Name: hypervisor.BackupPrefix + "db.0.qcow2", Format: "qcow2", Bytes: size}
	to, err := first.CreateVolume(t.Context(), folder, file)
	must(t, err)
	hasCopier := func() bool { return strings.Contains(lab.Virsh(kvm.Name, "list"), "np-copy-") }
	leavesCopier := func(host hypervisor.Host) {
		t.Helper()
		_, err := host.ListDomains(hypervisor.WithMaxAge(t.Context(), time.Minute))
		if must(t, err); !hasCopier() {
			t.Fatal("the copier was ended")
		}
	}

	copying, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer signalShare(t, kvm, syscall.SIGCONT)
	err = first.CopyVolume(copying, id, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: from, Format: "qcow2"}, To: hypervisor.Content{Path: to.Path, Format: "qcow2"},
		Bytes: size, Compress: true, Full: true, BytesPerSecond: 2 << 20,
	}, func(p hypervisor.SendProgress) {
		if p.Done > 1<<20 {
			signalShare(t, kvm, syscall.SIGSTOP)
			cancel()
		}
	})
	if copying.Err() == nil {
		t.Fatalf("the copy has ended before the hang: %v", err)
	}
	must(t, first.EndCopy(t.Context(), id))
	leavesCopier(first)
	must(t, first.Close())
	next := openHost(t, kvm.Name, kvm.URI)
	must(t, next.SetClaim(t.Context(), hypervisor.Claim{Cluster: uuid.NewString(), Fleet: "lab", Epoch: 2}))
	leavesCopier(next)

	signalShare(t, kvm, syscall.SIGCONT)
	eventually(t, "the copier ends", func() bool { return !hasCopier() })
}
